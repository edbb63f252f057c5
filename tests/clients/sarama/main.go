// Uses a cluster with an old release of Sarama, which chooses request versions by its configuration and never negotiates them.
//
// Usage: sarama ADDRESS KAFKA_VERSION TOPIC. It prints what each step has returned.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/Shopify/sarama"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// oneRecord consumes and commits a single record.
type oneRecord struct{}

func (oneRecord) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (oneRecord) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (oneRecord) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	message := <-claim.Messages()
	fmt.Println("consumed", string(message.Value))
	session.MarkMessage(message, "")
	session.Commit()
	return nil
}

func exchange(client sarama.Client, topic string) {
	producer := must(sarama.NewSyncProducerFromClient(client))
	for _, value := range []string{"first", "second"} {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(value)})
		check(err)
		group := must(sarama.NewConsumerGroupFromClient(topic, client))
		check(group.Consume(context.Background(), []string{topic}, oneRecord{}))
		check(group.Close())
	}
	// Version 0, as lag monitors send it.
	request := &sarama.OffsetRequest{}
	request.AddBlock(topic, 0, sarama.OffsetNewest, 10)
	response := must(must(client.Leader(topic, 0)).GetAvailableOffsets(request))
	fmt.Println("offsets", response.GetBlock(topic, 0).Offsets)
}

func administer(admin sarama.ClusterAdmin, topic string) {
	configs := sarama.ConfigResource{Type: sarama.TopicResource, Name: topic, ConfigNames: []string{"cleanup.policy", "retention.ms"}}
	for _, entry := range must(admin.DescribeConfig(configs)) {
		fmt.Println("config", entry.Name, entry.Value, entry.Default)
	}
	resource := sarama.Resource{ResourceType: sarama.AclResourceTopic, ResourceName: topic, ResourcePatternType: sarama.AclPatternLiteral}
	acl := sarama.Acl{Principal: "User:alice", Host: "*", Operation: sarama.AclOperationRead, PermissionType: sarama.AclPermissionAllow}
	check(admin.CreateACL(resource, acl))
	filter := sarama.AclFilter{
		ResourceType:              sarama.AclResourceTopic,
		ResourceName:              &topic,
		ResourcePatternTypeFilter: sarama.AclPatternLiteral,
		Operation:                 sarama.AclOperationAny,
		PermissionType:            sarama.AclPermissionAny,
	}
	fmt.Println("listed", must(admin.ListAcls(filter))[0].Acls[0].Principal)
	fmt.Println("deleted", must(admin.DeleteACL(filter, false))[0].Principal)
}

func main() {
	address, topic, retention := os.Args[1], os.Args[3], "3600000"
	config := sarama.NewConfig()
	config.Version = must(sarama.ParseKafkaVersion(os.Args[2]))
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	client := must(sarama.NewClient([]string{address}, config))
	admin := must(sarama.NewClusterAdminFromClient(client))
	detail := sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1, ConfigEntries: map[string]*string{"retention.ms": &retention}}
	check(admin.CreateTopic(topic, &detail, false))
	exchange(client, topic)
	administer(admin, topic)
	check(admin.DeleteTopic(topic))
}
