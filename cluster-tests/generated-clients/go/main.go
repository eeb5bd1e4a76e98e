// Uses a cluster only through the package api, which oapi-codegen has generated, and prints what it saw.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"quorate/generated-client/api"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

type reply interface {
	StatusCode() int
	GetJSON4XX() *api.ErrorReply
}

func succeeded[Response reply](response Response, err error) Response {
	if must(response, err).StatusCode() >= 300 {
		log.Fatalf("%T has the status %d: %+v", response, response.StatusCode(), response.GetJSON4XX())
	}
	return response
}

func main() {
	client := must(api.NewClientWithResponses(os.Args[1]))
	topic, largeBytes := os.Args[2], must(strconv.Atoi(os.Args[3]))
	ctx, empty := context.Background(), api.EmptyBody{}
	seen := map[string]any{}
	send := func(record api.NewRecord) *api.Sent {
		return succeeded(client.SendRecordWithResponse(ctx, topic, nil, record)).JSON200
	}
	next := func() api.ReceivedMessage {
		body := api.ReceiveBody{Max: new(int64(1)), WaitMs: new(int64(20_000))}
		return succeeded(client.ReceiveWithResponse(ctx, topic, topic, body)).JSON200.Messages[0]
	}

	succeeded(client.CreateTopicWithResponse(ctx, topic, api.CreateTopicBody{Partitions: new(int64(1))}))
	group := api.ConfigureGroupBody{From: &api.ConfigureGroupBody_From{}}
	check(group.From.FromConfigureGroupBodyFrom0("earliest"))
	succeeded(client.ConfigureGroupWithResponse(ctx, topic, topic, group))
	seen["offset"] = send(api.NewRecord{Key: new("k"), Value: new("größe")}).Offset

	first := next()
	succeeded(client.ExtendWithResponse(ctx, first.Lease, empty))
	failure := api.Failure{Delay: &api.Failure_Delay{}}
	check(failure.Delay.FromFailureDelay0("1ms"))
	succeeded(client.FailWithResponse(ctx, first.Lease, failure))
	second := next()
	var deliveries []string
	for _, each := range []api.ReceivedMessage{first, second} {
		deliveries = append(deliveries, fmt.Sprint(*each.Key, " ", *each.Value, " ", each.Attempt))
	}
	seen["deliveries"] = deliveries
	seen["acknowledged"] = succeeded(client.AcknowledgeWithResponse(ctx, second.Lease, empty)).JSON200.Ok

	send(api.NewRecord{Value: new(strings.Repeat("\x01", largeBytes))})
	large := next()
	seen["large"] = large.Large
	seen["largeBytes"] = len(succeeded(client.LeasedValueWithResponse(ctx, large.Lease)).Body)
	succeeded(client.AcknowledgeWithResponse(ctx, large.Lease, empty))

	var nodes []string
	for _, each := range succeeded(client.DescribeClusterWithResponse(ctx)).JSON200.Nodes {
		if node := must(each.AsNodeState()); node.Up {
			nodes = append(nodes, node.Node)
		}
	}
	seen["nodes"] = nodes
	seen["partitions"] = len(succeeded(client.DescribeTopicWithResponse(ctx, topic)).JSON200.PartitionStates)
	seen["refusal"] = must(client.DeleteTopicWithResponse(ctx, "missing", nil, empty)).JSON4XX.Error.Code
	check(json.NewEncoder(os.Stdout).Encode(seen))
}
