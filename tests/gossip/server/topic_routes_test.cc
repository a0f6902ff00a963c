// The topic routes on a real node and socket, with limits that sottod does not let a user set.
#include "gossip/server/topics/topic_routes.h"

#include <gmock/gmock.h>

#include <memory>
#include <string>
#include <utility>

#include "gossip/node/node_internals.h"
#include "gossip/server/admin/admin_socket.h"
#include "tests/gossip/node_fixture.h"
#include "tests/support/temp_dir.h"
#include "tests/support/unix_http.h"

namespace sotto {
namespace {

class TopicRoutesTest : public NodeTest, public HttpHandler {
 protected:
  void Serve(const HttpLimits& limits) {
    node_ = Start(Options("a"));
    state_.node = node_.get();
    socket_ = AdminSocket::Open(path_, "").value();
    server_.Listen(socket_->TakeListener(), limits, this);
  }
  void TearDown() override { server_.Stop({}); }

  void Handle(HttpRequest http, std::shared_ptr<HttpCall> call) override {
    ApiRequest request{api::ParseTarget(http.method, http.target), std::move(http.body)};
    if (http.method == "GET") return routes_.Subscribe(state_, request, call);
    routes_.Publish(state_, std::move(request), std::move(call));
  }
  HttpResponse Refusal(int status, std::string_view code, std::string_view) override {
    return {.http_status = status, .body = std::string(code)};
  }

  static bool Subscribe(UnixHttp& http) {
    return http.Send("GET /v1/topics/t HTTP/1.1\r\nHost: s\r\n\r\n") && http.WaitFor("ready\n");
  }

  const TempDir directory_;
  const std::string path_ = directory_.File("admin.sock");
  std::unique_ptr<Node> node_;
  StateAdmin state_;
  std::unique_ptr<AdminSocket> socket_;
  HttpServer server_;
  TopicRoutes routes_{server_.loop()};
};

TEST_F(TopicRoutesTest, ASubscriberHasNoWriteDeadline) {
  Serve({.stream_deadline = milliseconds(0)});
  UnixHttp subscriber(path_), publisher(path_);
  ASSERT_TRUE(Subscribe(subscriber));
  for (int i = 0; i < 20; ++i) {  // more than the socket holds
    ASSERT_EQ(publisher.Post("/v1/topics/t", std::string(60'000, 'x')).status, 200);
  }
  ASSERT_EQ(publisher.Post("/v1/topics/t", "last").status, 200);
  EXPECT_TRUE(subscriber.WaitFor("last\n"));
}

TEST_F(TopicRoutesTest, AnEvictionEndsTheStreamAfterAGap) {
  Serve({});
  UnixHttp subscriber(path_), publisher(path_);
  ASSERT_TRUE(Subscribe(subscriber));
  NodeInternals(*node_).SetEvicted(true);
  EXPECT_TRUE(subscriber.WaitFor("gap * not_member\n"));
  EXPECT_TRUE(subscriber.WaitForEnd());
  for (const HttpReply& reply :
       {publisher.Post("/v1/topics/t", "x"), publisher.Get("/v1/topics/t")}) {
    EXPECT_EQ(reply.status, 503);
    EXPECT_THAT(reply.body, testing::HasSubstr("EVICTED"));
  }
}

TEST_F(TopicRoutesTest, ExpectIsAnsweredAndAStopRefusesAnUnfinishedRequest) {
  Serve({});
  UnixHttp finished(path_), unfinished(path_);
  for (UnixHttp* http : {&finished, &unfinished}) {
    http->Send(
        "POST /v1/topics/t HTTP/1.1\r\nHost: s\r\nExpect: 100-Continue\r\nContent-Length: "
        "1\r\n\r\n");
    ASSERT_TRUE(http->WaitFor("\r\n\r\n"));
    EXPECT_EQ(http->TakeInput(), "HTTP/1.1 100 Continue\r\n\r\n");
  }
  finished.Send("x");
  EXPECT_EQ(finished.ReadReply().status, 200);
  server_.Stop({});
  EXPECT_EQ(unfinished.ReadReply().body, "API_BUSY");
}

}  // namespace
}  // namespace sotto
