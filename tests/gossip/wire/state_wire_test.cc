// The wire encoding of state messages.
#include <gtest/gtest.h>

#include <string>

#include "gossip/base/bytes.h"
#include "gossip/wire/wire.h"
#include "tests/support/status_matchers.h"

namespace sotto {
namespace {

TEST(StateWireTest, DatagramMessagesRoundTripWithinTheirSizeBounds) {
  const std::string long_text(300, 'x');
  for (const Message& message :
       {Message(Ack{1, 2, 3, 4, true}), Message(StateDelta{}),
        Message(StateDelta{UINT64_MAX, UINT64_MAX, long_text, long_text})}) {
    const std::string bytes = EncodePacket({{message}, {}});
    EXPECT_LE(bytes.size(), WireSizeMax(message));
    WirePacket back;
    ASSERT_EQ(DecodePacket(internal::BytesOf(bytes), &back), DropReason::kNone);
    EXPECT_TRUE(back.messages.at(0) == message);
  }
}

TEST(StateWireTest, TheDigestAddsNineBytesToAnAck) {
  EXPECT_EQ(EncodePacket({{Ack{1, 2}}, {}}).size(), 22u);
  EXPECT_EQ(EncodePacket({{Ack{1, 2, 0, UINT64_MAX}}, {}}).size(), 22u + 9);
}

TEST(StateWireTest, StreamMessagesRoundTripAndHaveLimits) {
  const BootId id{{1, 2, 3, 4, 5, 6, 7, 255}};
  StateRows rows{{true, {id, {}}, true, {{id, 7, 9}}, 2}, {std::string(100, 'h')}, {"document"}};
  const auto back = DecodeStreamMessage(EncodeStreamMessage(rows).value());
  SOTTO_ASSERT_OK(back);
  EXPECT_TRUE(std::get<StateRows>(*back) == rows);
  rows.documents[0].resize(kStateEncodedBytesMax + 1);
  EXPECT_THAT(EncodeStreamMessage(rows), HasCode("MESSAGE_TOO_LONG"));
  // Field 22 with a boot id of one byte, then with a document that has no head.
  EXPECT_THAT(DecodeStreamMessage("\xb2\x01\x03\x12\x01x"), HasCode("STREAM_MALFORMED"));
  EXPECT_THAT(DecodeStreamMessage("\xb2\x01\x03\x42\x01x"), HasCode("STREAM_MALFORMED"));
}

}  // namespace
}  // namespace sotto
