// Writes or reads numbered records with segmentio/kafka-go.
//
//	kafka-go write BOOTSTRAP TOPIC START END
//	kafka-go read BOOTSTRAP TOPIC COUNT
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	brokers := strings.Split(os.Args[2], ",")
	topic := os.Args[3]
	var err error
	if os.Args[1] == "write" {
		err = write(brokers, topic, number(os.Args[4]), number(os.Args[5]))
	} else {
		err = read(brokers, topic, number(os.Args[4]))
	}
	if err != nil {
		log.Fatal(err)
	}
}

// write produces the numbers from start up to, but not including, end.
func write(brokers []string, topic string, start, end int) error {
	writer := kafka.Writer{
		Addr:         kafka.TCP(brokers...),
		Topic:        topic,
		RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond,
		// The writer is not idempotent, so a retry could duplicate records.
		MaxAttempts:  1,
		WriteTimeout: time.Minute,
	}
	var messages []kafka.Message
	for value := start; value < end; value++ {
		messages = append(messages, kafka.Message{Value: []byte(strconv.Itoa(value))})
	}
	err := writer.WriteMessages(context.Background(), messages...)
	return errors.Join(err, writer.Close())
}

// read prints and commits the group's next records, each as its offset and its quoted value.
func read(brokers []string, topic string, count int) error {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: brokers,
		Topic:   topic,
		GroupID: "kafka-go",
		MaxWait: time.Second,
	})
	for range count {
		message, err := reader.ReadMessage(context.Background())
		if err != nil {
			return err
		}
		fmt.Printf("%d %q\n", message.Offset, message.Value)
	}
	return reader.Close()
}

func number(text string) int {
	value, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return value
}
