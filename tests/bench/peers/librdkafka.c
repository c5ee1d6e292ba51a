/* The consumer of librdkafka, which rust-rdkafka wraps. ../reader.rs describes the commands of this program. */
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { BATCH = 1000 };

static atomic_long messages;
/* Depends on each value, so that the compiler cannot skip them. */
static volatile unsigned sum;

static void fail(const char *reason) {
    fprintf(stderr, "librdkafka: %s\n", reason);
    _exit(1);
}

static void *report(void *unused) {
    for (struct timespec cpu; getchar() != EOF; fflush(stdout)) {
        clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
        printf("%ld %lld\n", messages, cpu.tv_sec * 1000000000LL + cpu.tv_nsec);
    }
    _exit(0);
}

static rd_kafka_t *join(char *words) {
    char error[512], *topic = strsep(&words, "\t");
    rd_kafka_conf_t *settings = rd_kafka_conf_new();
    while (words) {
        char *key = strsep(&words, "="), *value = strsep(&words, "\t");
        if (rd_kafka_conf_set(settings, key, value, error, sizeof error)) fail(error);
    }
    rd_kafka_t *consumer = rd_kafka_new(RD_KAFKA_CONSUMER, settings, error, sizeof error);
    if (!consumer) fail(error);
    rd_kafka_poll_set_consumer(consumer);
    rd_kafka_topic_partition_list_t *topics = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(topics, topic, RD_KAFKA_PARTITION_UA);
    if (rd_kafka_subscribe(consumer, topics)) fail("cannot subscribe");
    return consumer;
}

static void touch(rd_kafka_message_t *message) {
    if (message->err) fail(rd_kafka_message_errstr(message));
    const unsigned char *value = message->payload;
    sum += value[0] + value[message->len - 1];
    rd_kafka_message_destroy(message);
}

/* With an argument, reads in batches. */
int main(int words, char **arguments) {
    char line[4096];
    if (!fgets(line, sizeof line, stdin)) return 0;
    line[strcspn(line, "\n")] = 0;
    pthread_t reporter;
    if (pthread_create(&reporter, NULL, report, NULL)) fail("cannot start a thread");
    rd_kafka_queue_t *queue = rd_kafka_queue_get_consumer(join(line));
    int size = words > 1 ? BATCH : 1, milliseconds = words > 1 ? 20 : 1000;
    for (rd_kafka_message_t *batch[BATCH];;) {
        ssize_t count = rd_kafka_consume_batch_queue(queue, milliseconds, batch, size);
        if (count < 0) fail(rd_kafka_err2str(rd_kafka_last_error()));
        for (ssize_t i = 0; i < count; i++) touch(batch[i]);
        messages += count;
    }
}
