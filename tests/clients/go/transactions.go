package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const produceKey = 0

// Reports each response to Produce, whether or not the client will retry.
type produceResponses struct{}

func (produceResponses) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, exchange kgo.BrokerE2E) {
	if key == produceKey && exchange.Err() == nil {
		fmt.Println("produce response")
	}
}

// Runs a transactional producer by commands from standard input, and prints "done" after each.
func (d door) transactions() {
	ctx := context.Background()
	var connections sync.Map
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		connection, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			connections.Store(connection, nil)
		}
		return connection, err
	}
	client, err := kgo.NewClient(
		kgo.SeedBrokers(d.Address), kgo.Dialer(dial), kgo.WithHooks(produceResponses{}), kgo.DefaultProduceTopic(d.Topic),
		kgo.TransactionalID(d.TransactionalID), kgo.TransactionTimeout(10*time.Minute), kgo.MetadataMinAge(100*time.Millisecond),
	)
	check(err)
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("done") {
		switch command, value, _ := strings.Cut(lines.Text(), " "); command {
		case "begin":
			check(client.BeginTransaction())
		case "send":
			client.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) { check(err) })
		case "flush":
			check(client.Flush(ctx))
		case "commit", "abort":
			check(client.EndTransaction(ctx, command == "commit"))
		case "reconnect":
			for connection := range connections.Range {
				connection.(net.Conn).Close()
			}
			for client.Ping(ctx) != nil {
				time.Sleep(10 * time.Millisecond)
			}
		default:
			log.Fatalf("unknown command %q", command)
		}
	}
}
