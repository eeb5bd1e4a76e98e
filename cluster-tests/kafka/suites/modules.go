// Package suites imports the clients whose tests we run, so that `go mod tidy` keeps them in go.mod.
package suites

import (
	_ "github.com/segmentio/kafka-go"
	_ "github.com/segmentio/kafka-go/sasl/scram"
	_ "github.com/twmb/franz-go/pkg/kgo"
)
