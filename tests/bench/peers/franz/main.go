// The consumer of franz-go. ../../reader.rs describes the commands of this program.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

var messages atomic.Int64

// Depends on each value, so that the compiler cannot skip them.
var sum byte

func main() {
	debug.SetGCPercent(400)
	input := bufio.NewScanner(os.Stdin)
	if !input.Scan() {
		return
	}
	go read(strings.Split(input.Text(), "\t"))
	for input.Scan() {
		var usage syscall.Rusage
		check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		fmt.Println(messages.Load(), usage.Utime.Nano()+usage.Stime.Nano())
	}
}

func read(words []string) {
	options := []kgo.Opt{kgo.ConsumeTopics(words[0]), kgo.FetchMaxBytes(4 << 20), kgo.WithPools(new(pools))}
	for _, word := range words[1:] {
		switch key, value, _ := strings.Cut(word, "="); {
		case key == "bootstrap.servers":
			options = append(options, kgo.SeedBrokers(value))
		case key == "group.id":
			options = append(options, kgo.ConsumerGroup(value))
		case key == "fetch.max.bytes":
			bytes, err := strconv.ParseInt(value, 10, 32)
			check(err)
			options = append(options, kgo.FetchMaxBytes(int32(bytes)))
		case key == "ssl.ca.location":
			options = append(options, kgo.DialTLSConfig(trusting(value)))
		case word == "auto.offset.reset=latest":
			options = append(options, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		}
	}
	client, err := kgo.NewClient(options...)
	check(err)
	for {
		fetches := client.PollFetches(context.Background())
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			sum += record.Value[0] + record.Value[len(record.Value)-1]
			record.Recycle()
		})
		messages.Add(int64(fetches.NumRecords()))
	}
}

func trusting(file string) *tls.Config {
	text, err := os.ReadFile(file)
	check(err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(text)
	return config
}

func check(err error) {
	if err != nil {
		log.Fatal("franz-go: ", err)
	}
}

// Reuses the memory of records and of decompressed batches.
type pools struct{ records, bytes sync.Pool }

func (p *pools) GetRecords(count int) []kgo.Record {
	return take[kgo.Record](&p.records, count)[:count]
}
func (p *pools) PutRecords(records []kgo.Record) { p.records.Put(records) }
func (p *pools) PutDecompressBytes(bytes []byte) { p.bytes.Put(bytes) }
func (p *pools) GetDecompressBytes(batch []byte, _ kgo.CompressionCodecType) []byte {
	return take[byte](&p.bytes, 6*len(batch))
}

func take[T any](pool *sync.Pool, capacity int) []T {
	used, _ := pool.Get().([]T)
	return slices.Grow(used[:0], capacity)
}
