package otlp

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/contrib/propagators/b3"
	"go.opentelemetry.io/otel/propagation"
)

// settings are the standard variables that the SDK and its exporters do not read themselves.
type settings struct {
	wanted, disabled   bool
	exporters          []string // otlp and console
	protocol, endpoint string
	certificate        bool
	propagator         propagation.TextMapPropagator
	ignored            []error
}

// readSettings follows the specification's rules: an empty variable is unset, names of choices have
// any case, and an unknown one is ignored with a warning.
func readSettings(getenv func(string) string) settings {
	const general, traces = "OTEL_EXPORTER_OTLP_", "OTEL_EXPORTER_OTLP_TRACES_"
	var s settings
	choices := func(name string, known ...string) (chosen []string) {
		for word := range strings.SplitSeq(strings.ToLower(getenv(name)), ",") {
			word = strings.TrimSpace(word)
			switch {
			case word == "" || slices.Contains(chosen, word):
			case slices.Contains(known, word):
				chosen = append(chosen, word)
			default:
				s.ignored = append(s.ignored, fmt.Errorf("%s has %.40q: use one of %s", name, word, strings.Join(known, ", ")))
			}
		}
		return chosen
	}
	otlp := func(name string) string { return strings.TrimSpace(cmp.Or(getenv(traces+name), getenv(general+name))) }

	s.disabled = slices.Contains(choices("OTEL_SDK_DISABLED", "true", "false"), "true")
	s.endpoint, s.certificate = otlp("ENDPOINT"), otlp("CERTIFICATE")+otlp("CLIENT_CERTIFICATE") != ""
	known := []string{"http/protobuf", "grpc", "http/json"}
	s.protocol = slices.Concat(choices(traces+"PROTOCOL", known...), choices(general+"PROTOCOL", known...), known)[0]

	// The SDK reads the sampler itself, but would print a mistake without a level.
	choices("OTEL_TRACES_SAMPLER", "always_on", "always_off", "traceidratio", "parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio")
	arg := cmp.Or(strings.TrimSpace(getenv("OTEL_TRACES_SAMPLER_ARG")), "1")
	if ratio, err := strconv.ParseFloat(arg, 64); err != nil || ratio < 0 || ratio > 1 {
		s.ignored = append(s.ignored, fmt.Errorf("OTEL_TRACES_SAMPLER_ARG has %.40q: use a number from 0 to 1", arg))
	}

	s.exporters = choices("OTEL_TRACES_EXPORTER", "otlp", "console", "none")
	if s.exporters == nil && s.endpoint+otlp("PROTOCOL") != "" {
		s.exporters = []string{"otlp"}
	}
	names := choices("OTEL_PROPAGATORS", "tracecontext", "baggage", "b3", "b3multi", "none")
	s.wanted = s.exporters != nil || names != nil
	s.exporters = slices.DeleteFunc(s.exporters, func(name string) bool { return name == "none" })
	if names == nil {
		names = []string{"tracecontext", "baggage"}
	}
	s.propagator = propagatorOf(names)
	return s
}

func propagatorOf(names []string) propagation.TextMapPropagator {
	var all []propagation.TextMapPropagator
	for _, name := range names {
		switch name {
		case "tracecontext":
			all = append(all, propagation.TraceContext{})
		case "baggage":
			all = append(all, propagation.Baggage{})
		case "b3":
			all = append(all, b3.New(b3.WithInjectEncoding(b3.B3SingleHeader)))
		case "b3multi":
			all = append(all, b3.New(b3.WithInjectEncoding(b3.B3MultipleHeader)))
		}
	}
	return propagation.NewCompositeTextMapPropagator(all...)
}
