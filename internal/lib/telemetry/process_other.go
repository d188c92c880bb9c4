//go:build !linux

package telemetry

func ofSystem() []runtimeMetric { return nil }
