// A producer that uses Sarama or franz-go. ../../README.md describes its arguments, input and output.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

type settings struct {
	Library           string `json:"library"`
	Acks              int    `json:"acks"`
	Idempotence       bool   `json:"idempotence"`
	Retries           int    `json:"retries"`
	RequestTimeoutMs  int    `json:"request_timeout_ms"`
	DeliveryTimeoutMs int    `json:"delivery_timeout_ms"`
	LingerMs          int    `json:"linger_ms"`
	Compression       string `json:"compression"`
}

func main() {
	var config settings
	check(json.Unmarshal([]byte(os.Args[3]), &config))
	servers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	if config.Library == "sarama" {
		withSarama(servers, topic, config)
	} else {
		withFranz(servers, topic, config)
	}
}

func withSarama(servers []string, topic string, config settings) {
	options := sarama.NewConfig()
	options.Version = sarama.MaxVersion
	options.Net.ReadTimeout = milliseconds(config.RequestTimeoutMs)
	options.Producer.Timeout = milliseconds(config.RequestTimeoutMs)
	options.Producer.RequiredAcks = sarama.RequiredAcks(config.Acks)
	options.Producer.Retry.Max = config.Retries
	options.Producer.Flush.Frequency = milliseconds(config.LingerMs)
	check(options.Producer.Compression.UnmarshalText([]byte(config.Compression)))
	if config.Idempotence {
		options.Producer.Idempotent = true
		options.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewAsyncProducer(servers, options)
	check(err)
	closed := make(chan struct{})
	go func() {
		for failure := range producer.Errors() {
			log.Printf("failed %s: %v", failure.Msg.Value, failure.Err)
		}
		close(closed)
	}()
	forEachRecord(func(key, value []byte) {
		message := &sarama.ProducerMessage{Topic: topic, Value: sarama.ByteEncoder(value)}
		if key != nil {
			message.Key = sarama.ByteEncoder(key)
		}
		producer.Input() <- message
	})
	producer.AsyncClose()
	<-closed
}

func withFranz(servers []string, topic string, config settings) {
	acks := map[int]kgo.Acks{0: kgo.NoAck(), 1: kgo.LeaderAck(), -1: kgo.AllISRAcks()}
	codecs := map[string]kgo.CompressionCodec{
		"none":   kgo.NoCompression(),
		"gzip":   kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(),
		"lz4":    kgo.Lz4Compression(),
		"zstd":   kgo.ZstdCompression(),
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(servers...),
		kgo.RequiredAcks(acks[config.Acks]),
		kgo.RecordRetries(config.Retries),
		kgo.ProduceRequestTimeout(milliseconds(config.RequestTimeoutMs)),
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.RecordDeliveryTimeout(milliseconds(config.DeliveryTimeoutMs)),
		kgo.ProducerLinger(milliseconds(config.LingerMs)),
		kgo.ProducerBatchCompression(codecs[config.Compression]),
	}
	if !config.Idempotence {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client, err := kgo.NewClient(options...)
	check(err)
	defer client.Close()
	forEachRecord(func(key, value []byte) {
		client.Produce(context.Background(), &kgo.Record{Topic: topic, Key: key, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Printf("failed %s: %v", value, err)
			}
		})
	})
	check(client.Flush(context.Background()))
}

// forEachRecord announces that the producer is ready, and passes on the records of the standard input.
func forEachRecord(send func(key, value []byte)) {
	fmt.Println("ready")
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		key, value, _ := strings.Cut(lines.Text(), "\t")
		if key == "" {
			send(nil, []byte(value))
		} else {
			send([]byte(key), []byte(value))
		}
	}
	check(lines.Err())
}

func milliseconds(count int) time.Duration {
	return time.Duration(count) * time.Millisecond
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
