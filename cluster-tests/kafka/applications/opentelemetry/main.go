// Runs the unmodified Kafka metrics receiver of the OpenTelemetry Collector, and prints each scrape as one line of
// OTLP JSON. The argument is the receiver's configuration, as JSON. A whole collector would take minutes to compile.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/open-telemetry/opentelemetry-collector-contrib/receiver/kafkametricsreceiver"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/receiver/receivertest"
	"go.uber.org/zap"
)

func main() {
	var given map[string]any
	check(json.Unmarshal([]byte(os.Args[1]), &given))
	factory := kafkametricsreceiver.NewFactory()
	config := factory.CreateDefaultConfig()
	check(confmap.NewFromStringMap(given).Unmarshal(config))

	settings := receivertest.NewNopSettings(factory.Type())
	logger, err := zap.NewProduction()
	check(err)
	settings.Logger = logger
	printer, err := consumer.NewMetrics(printScrape)
	check(err)
	receiver, err := factory.CreateMetrics(context.Background(), settings, config, printer)
	check(err)
	check(receiver.Start(context.Background(), componenttest.NewNopHost()))
	select {}
}

func printScrape(_ context.Context, metrics pmetric.Metrics) error {
	line, err := (&pmetric.JSONMarshaler{}).MarshalMetrics(metrics)
	fmt.Println(string(line))
	return err
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
