#!/bin/sh
# Runs script.js in six runners, which send their samples to Prometheus as native histograms, because histograms can be
# added up. Start Prometheus with:
#
#   --web.enable-remote-write-receiver --enable-feature=native-histograms
#
# In Grafana, choose dashboards that support native histograms. This is the p(95) of all runners, without any
# warm-up, whose samples have the tag tminus_stage:
#
#   histogram_quantile(0.95, sum(rate(k6_http_req_duration_seconds{tminus_stage=""}[1m])))
#
# k6 v2.4 deprecates the outputs experimental-prometheus-rw and influxdb. Use opentelemetry there.
tminus run script.js --runners 6 -n load-test \
	-e K6_PROMETHEUS_RW_SERVER_URL=http://prometheus.monitoring:9090/api/v1/write \
	-e K6_PROMETHEUS_RW_TREND_AS_NATIVE_HISTOGRAM=true -- --out experimental-prometheus-rw
