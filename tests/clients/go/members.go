package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// members is tests/cluster/programs/members.py on franz-go. It runs until it is killed.
func (d door) members() {
	for _, member := range d.Members {
		parts := strings.Split(member, "/")
		go runMember(d.Topic, parts[0], parts[1], parts[2])
	}
	select {}
}

func runMember(topic, kind, group, address string) {
	options := []kgo.Opt{kgo.SeedBrokers(address), kgo.ConsumeTopics(topic), kgo.MetadataMaxAge(10 * time.Second)}
	if kind == "share" {
		options = append(options, kgo.ShareGroup(group))
	} else {
		onLost := func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
			if len(lost) > 0 {
				fmt.Println(group, "lost")
			}
		}
		options = append(options, kgo.ConsumerGroup(group), kgo.OnPartitionsLost(onLost))
	}
	if kind == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	client, err := kgo.NewClient(options...)
	check(err)
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { log.Println(group, err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println(group, "read", string(record.Value)) })
	}
}
