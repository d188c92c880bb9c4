package envoyconfig

// The failure log is an access log of the public listener. It sends failing requests to the dataplane that runs Envoy. See decision 141.
const (
	// FailureLogHeader is a header of the bootstrap parameters from servers that configure the log.
	FailureLogHeader = "x-lictor-failure-log"
	// FailureLogKey is the key of the node metadata with which a proxy asks for the log.
	FailureLogKey = "lictor_failure_log"
	// LogResetsHeader and LogResetsKey accompany them. 0.7.0 requires both: without them its log lacks the HTTP/2 responses that the
	// application cuts off, and the listener would differ between its servers and later ones.
	LogResetsHeader = "x-lictor-log-resets"
	LogResetsKey    = "lictor_log_resets"
	// FailureLogCluster leads to the dataplane.
	FailureLogCluster = "local_failure_log"
	// FailureLogPercent is the runtime key for the share of failures that are logged. The dataplane sets it to 0 or 100.
	FailureLogPercent = "lictor.failure_log"
	// FailureLogBuffer is the number of bytes that each side buffers for one of Envoy's workers. Envoy drops further entries.
	FailureLogBuffer = 64 << 10
)

// A proxy with FailureLogKey gets RequestPathsKey and each change of it in these system versions, as with CloudWatchHeader.
const (
	RequestPathsOn  = RequestPathsKey + "=true"
	RequestPathsOff = RequestPathsKey + "=false"
)

// failureLogCluster returns a cluster like that for xDS, with small buffers. The window of a stream also limits what Envoy queues for it.
func (b Bootstrap) failureLogCluster() object {
	c := b.agentCluster(FailureLogCluster, object{"initial_stream_window_size": FailureLogBuffer})
	c["per_connection_buffer_limit_bytes"] = FailureLogBuffer
	return c
}
