//go:build race && (ci || release)

package httpserver_test

func init() { raceDetector = true }
