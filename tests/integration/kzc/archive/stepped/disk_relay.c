// Preloaded into kzc. Sends each operation below $KZC_RELAYED_FOLDER to the test, and waits for its decision.
//
// Standard input is a socket. A request is the line "name<TAB>path<TAB>source", and its response is one byte: the
// errno, or 0 to run the operation. Once the test has closed the socket, all operations run.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static pthread_mutex_t one_request = PTHREAD_MUTEX_INITIALIZER;

// Returns the errno with which the operation must fail, or 0.
static int request(const char *name, const char *path, const char *source) {
    const char *folder = getenv("KZC_RELAYED_FOLDER");
    if (!path || strncmp(path, folder, strlen(folder)) != 0) return 0;
    char line[3 * PATH_MAX];
    int length = snprintf(line, sizeof line, "%s\t%s\t%s\n", name, path, source);
    unsigned char error = 0;
    pthread_mutex_lock(&one_request);
    if (send(STDIN_FILENO, line, length, MSG_NOSIGNAL) == length) {
        while (recv(STDIN_FILENO, &error, 1, 0) < 0 && errno == EINTR) {}
    }
    pthread_mutex_unlock(&one_request);
    return error;
}

static int request_for_file(const char *name, int file) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) < 0 ? 0 : request(name, path, "");
}

// Replaces a function of the C library. The assembler name avoids a conflict with its declaration in the headers.
#define RELAY(type, function, parameters, arguments, decision, failure)         \
    type relayed_##function parameters __asm__(#function);                      \
    type relayed_##function parameters {                                        \
        int error = decision;                                                   \
        if (error) return errno = error, failure;                               \
        return ((type(*) parameters)dlsym(RTLD_NEXT, #function))arguments;      \
    }

typedef const char *Path;

RELAY(int, open64, (Path p, int flags, int mode), (p, flags, mode), request(flags & O_CREAT ? "create" : "open", p, ""), -1)
RELAY(int, statx, (int at, Path p, int flags, unsigned mask, void *out), (at, p, flags, mask, out), request("find", p, ""), -1)
RELAY(void *, opendir, (Path p), (p), request("list", p, ""), NULL)
RELAY(int, mkdir, (Path p, mode_t mode), (p, mode), request("mkdir", p, ""), -1)
RELAY(int, linkat, (int a, Path from, int b, Path to, int flags), (a, from, b, to, flags), request("link", to, from), -1)
RELAY(int, rename, (Path from, Path to), (from, to), request("rename", to, from), -1)
RELAY(int, unlink, (Path p), (p), request("remove", p, ""), -1)
RELAY(ssize_t, read, (int f, void *bytes, size_t n), (f, bytes, n), request_for_file("read", f), -1)
RELAY(ssize_t, write, (int f, const void *bytes, size_t n), (f, bytes, n), request_for_file("write", f), -1)
RELAY(int, fsync, (int f), (f), request_for_file("sync", f), -1)
