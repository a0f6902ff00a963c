// Forwards frames between each host and its switch port, with delay, loss and an MTU per link.
// site_network.py compiles and runs it, because not every kernel has netem.
//
//   delay_line SETTINGS HOST PORT [HOST PORT]...
//
// All arguments are open descriptors. SETTINGS is shared memory with a Link for each sender and
// receiver. The others are tap devices. The last byte of a MAC address is the host's number.

#define _GNU_SOURCE
#include <err.h>
#include <linux/if_ether.h>
#include <linux/virtio_net.h>
#include <math.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

struct Link {
  uint32_t delay_us, loss_ppm, mtu;
};

struct Frame {
  struct virtio_net_hdr offload;
  struct ethhdr ethernet;
  char packet[1 << 16];
};

struct Delayed {
  struct Delayed* next;
  double due;
  size_t size;
  char frame[];
};

struct Queue {
  struct Delayed *first, *last;
};

enum { kFramesPerTurn = 64 };

static int hosts;
static struct pollfd* taps;  // each host, followed by its port
static const volatile struct Link* links;
static struct Queue* queues;  // one for each link, so frames keep their order when a delay shrinks

static double Now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec / 1e9;
}

// A device that is down loses the frame.
static void Send(int tap, const void* frame, size_t size) {
  (void)!write(taps[tap].fd, frame, size);
}

static void Enqueue(int link, const struct Frame* frame, size_t size) {
  const size_t packet_size = size - sizeof frame->offload - sizeof frame->ethernet;
  if (links[link].mtu && packet_size > links[link].mtu) return;
  if (drand48() * 1e6 < links[link].loss_ppm) return;
  struct Delayed* delayed = malloc(sizeof *delayed + size);
  if (!delayed) err(1, "malloc");
  *delayed = (struct Delayed){NULL, Now() + links[link].delay_us / 1e6, size};
  memcpy(delayed->frame, frame, size);
  struct Queue* queue = &queues[link];
  *(queue->first ? &queue->last->next : &queue->first) = delayed;
  queue->last = delayed;
}

// A frame is delayed after the switch, where its receiver is known. ARP passes at once, because
// real hosts ask a router at their own site.
static void Receive(int tap) {
  static struct Frame frame;
  for (int turn = 0; turn < kFramesPerTurn; ++turn) {
    const ssize_t size = read(taps[tap].fd, &frame, sizeof frame);
    if (size <= 0) return;
    const int sender = frame.ethernet.h_source[ETH_ALEN - 1];
    if (tap % 2 && sender < hosts && frame.ethernet.h_proto == htons(ETH_P_IP)) {
      Enqueue(sender * hosts + tap / 2, &frame, size);
    } else {
      Send(tap ^ 1, &frame, size);
    }
  }
}

// Returns the time at which the next frame is due.
static double DeliverDueFrames(void) {
  const double now = Now();
  double next = now + 60;
  for (int link = 0; link < hosts * hosts; ++link) {
    struct Delayed* first;
    while ((first = queues[link].first) && first->due <= now) {
      Send(link % hosts * 2, first->frame, first->size);
      queues[link].first = first->next;
      free(first);
    }
    if (first) next = fmin(next, first->due);
  }
  return next;
}

int main(int argc, char** argv) {
  hosts = (argc - 2) / 2;
  if (hosts < 1) errx(2, "usage: delay_line SETTINGS HOST PORT [HOST PORT]...");
  links = mmap(NULL, hosts * hosts * sizeof *links, PROT_READ, MAP_SHARED, atoi(argv[1]), 0);
  queues = calloc(hosts * hosts, sizeof *queues);
  taps = calloc(2 * hosts, sizeof *taps);
  if (links == MAP_FAILED || !queues || !taps) err(1, "cannot start");
  for (int tap = 0; tap < 2 * hosts; ++tap) {
    taps[tap] = (struct pollfd){.fd = atoi(argv[tap + 2]), .events = POLLIN};
  }
  srand48(time(NULL) + getpid());
  for (;;) {
    const double next = DeliverDueFrames();
    const double wait = fmax(0, next - Now());
    ppoll(taps, 2 * hosts, &(struct timespec){wait, fmod(wait, 1) * 1e9}, NULL);
    for (int tap = 0; tap < 2 * hosts; ++tap) {
      if (taps[tap].revents & (POLLERR | POLLNVAL)) errx(1, "a tap device was deleted");
      if (taps[tap].revents) Receive(tap);
    }
  }
}
