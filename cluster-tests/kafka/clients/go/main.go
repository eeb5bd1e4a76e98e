// This program produces or consumes with sarama and its default settings.
// ../README.md describes its arguments and its output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
)

func main() {
	role, brokers, topic := os.Args[1], strings.Split(os.Args[2], ","), os.Args[3]
	sarama.Logger = log.Default()
	switch role {
	case "produce":
		produce(brokers, topic)
	case "transact":
		transact(brokers, topic)
	default:
		consume(brokers, topic)
	}
}

func produce(brokers []string, topic string) {
	producer, err := sarama.NewSyncProducer(brokers, nil)
	exitOn(err)
	defer producer.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value := sarama.StringEncoder(lines.Text())
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: value, Value: value})
		if err != nil {
			fmt.Println("failed", value, err)
		} else {
			fmt.Println("acknowledged", value)
		}
	}
}

func transact(brokers []string, topic string) {
	config := sarama.NewConfig()
	config.Producer.Transaction.ID = "sarama"
	// sarama refuses a transactional id without these settings.
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer(brokers, config)
	exitOn(err)
	defer producer.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		exitOn(producer.BeginTxn())
		value := sarama.StringEncoder(lines.Text())
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: value, Value: value})
		exitOn(err)
		if strings.HasPrefix(lines.Text(), "abort") {
			exitOn(producer.AbortTxn())
		} else {
			exitOn(producer.CommitTxn())
		}
	}
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func consume(brokers []string, topic string) {
	group, err := sarama.NewConsumerGroup(brokers, topic, sarama.NewConfig())
	exitOn(err)
	// Consume returns at the end of each session, so sarama's manual calls it in a loop.
	for {
		if err := group.Consume(context.Background(), []string{topic}, printer{}); err != nil {
			log.Print(err)
		}
	}
}

type printer struct{}

func (printer) Setup(session sarama.ConsumerGroupSession) error {
	fmt.Println("assigned", session.GenerationID())
	return nil
}

func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println("received", string(message.Value), message.Partition)
		session.MarkMessage(message, "")
	}
	return nil
}
