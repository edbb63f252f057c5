// Writes "one" and "two" to a topic with franz-go, reads them in a group, and prints them. The argument is JSON that says how to get in.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type door struct {
	Address, Topic, Authority, Certificate, Mechanism, Password, Token string
	ServerSideBalancer                                                 bool
	Registry, TransactionalID                                          string
	ShareDeliveries                                                    int
	Members                                                            []string
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (d door) tls() *tls.Config {
	authority, err := os.ReadFile(d.Authority)
	check(err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	if d.Certificate != "" {
		own, err := tls.LoadX509KeyPair(d.Certificate, d.Certificate)
		check(err)
		config.Certificates = []tls.Certificate{own}
	}
	return config
}

func (d door) login() sasl.Mechanism {
	return map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: "alice", Pass: d.Password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: "alice", Pass: d.Password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: "alice", Pass: d.Password}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: d.Token}.AsMechanism(),
	}[d.Mechanism]
}

func main() {
	var d door
	check(json.Unmarshal([]byte(os.Args[1]), &d))
	if d.Registry != "" {
		d.registry()
		return
	}
	if d.TransactionalID != "" {
		d.transactions()
		return
	}
	if len(d.Members) > 0 {
		d.members()
		return
	}
	if d.ShareDeliveries > 0 {
		d.share()
		return
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(d.Address), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(-1),
		kgo.DefaultProduceTopic(d.Topic), kgo.ConsumeTopics(d.Topic), kgo.ConsumerGroup(d.Topic),
	}
	if d.ServerSideBalancer {
		options = append(options, kgo.ServerSideBalancer())
	}
	if d.Authority != "" {
		options = append(options, kgo.DialTLSConfig(d.tls()))
	}
	if d.Mechanism != "" {
		options = append(options, kgo.SASL(d.login()))
	}
	client, err := kgo.NewClient(options...)
	check(err)
	defer client.Close()
	check(client.ProduceSync(context.Background(), kgo.StringRecord("one"), kgo.StringRecord("two")).FirstErr())
	for left := 2; left > 0; {
		fetches := client.PollFetches(context.Background())
		// The client goes on after them, as when a coordinator has moved.
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		for _, record := range fetches.Records() {
			fmt.Println(string(record.Value))
			left--
		}
	}
}
