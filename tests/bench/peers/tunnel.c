/* tunnel MILLISECONDS: returns each packet of the device "far" after half of this round trip. Ends with its input. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { SLOTS = 4096, MTU = 9000 };

static struct packet {
    long due, size;
    char bytes[MTU];
} ring[SLOTS];

static long nanoseconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000L + time.tv_nsec;
}

static void fail(void) {
    perror("tunnel");
    exit(1);
}

int main(int words, char **arguments) {
    struct ifreq request = {.ifr_name = "far", .ifr_flags = IFF_TUN | IFF_NO_PI};
    int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (words != 2 || device < 0 || ioctl(device, TUNSETIFF, &request)) fail();
    long delay = atol(arguments[1]) * 500000, head = 0, tail = 0;
    struct pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {device, POLLIN, 0}};
    while (!inputs[0].revents) {
        for (; tail - head < SLOTS; tail++) {
            struct packet *packet = &ring[tail % SLOTS];
            if ((packet->size = read(device, packet->bytes, MTU)) <= 0) break;
            packet->due = nanoseconds() + delay;
        }
        for (long now = nanoseconds(); head < tail && ring[head % SLOTS].due <= now; head++) {
            if (write(device, ring[head % SLOTS].bytes, ring[head % SLOTS].size) < 0) fail();
        }
        long left = head < tail ? ring[head % SLOTS].due - nanoseconds() : 500000000;
        if (left > 0) ppoll(inputs, 2, &(struct timespec){0, left}, NULL);
    }
}
