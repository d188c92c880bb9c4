package xds

import (
	"net/http"

	accesslog "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	grpclog "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/grpc/v3"
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcher "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	tracing "github.com/envoyproxy/go-control-plane/envoy/type/tracing/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// failureBatch is the size at which Envoy sends its entries before a second has passed. With a last entry they fit into one HTTP/2 frame.
const failureBatch = 8 << 10

// HasFailureLog reports whether a proxy requests the log of failing requests and can get it. It decides that when it starts, since a
// change would close its connections.
func HasFailureLog(n *core.Node) bool {
	return n.GetMetadata().GetFields()[envoyconfig.FailureLogKey].GetBoolValue() && !VersionOf(n).Before(failureLog)
}

// addFailureLog makes a manager send its failing requests to the dataplane. The log is there whatever request_paths is, since a change
// of the listener would close connections. The dataplane switches it through Envoy's runtime.
func (b *Part) addFailureLog(m *manager.HttpConnectionManager) error {
	if !b.parent.FailureLog {
		return nil
	}

	dataplane := &core.GrpcService_EnvoyGrpc{ClusterName: envoyconfig.FailureLogCluster}
	config, err := Pack(&grpclog.HttpGrpcAccessLogConfig{
		CommonConfig: &grpclog.CommonGrpcAccessLogConfig{
			LogName: "failures", TransportApiVersion: core.ApiVersion_V3, BufferSizeBytes: wrapperspb.UInt32(failureBatch),
			GrpcService: &core.GrpcService{TargetSpecifier: &core.GrpcService_EnvoyGrpc_{EnvoyGrpc: dataplane}},
			CustomTags:  []*tracing.CustomTag{contentTypeTag()},
		},
		AdditionalRequestHeadersToLog:   []string{headerMethod}, // The entry's own field has only the common methods.
		AdditionalResponseHeadersToLog:  []string{headerGRPCStatus},
		AdditionalResponseTrailersToLog: []string{headerGRPCStatus},
	})
	enabled := &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_RuntimeFilter{
		RuntimeFilter: &accesslog.RuntimeFilter{RuntimeKey: envoyconfig.FailureLogPercent, UseIndependentRandomness: true},
	}}
	m.AccessLog = append(m.AccessLog, &accesslog.AccessLog{
		Name: "envoy.access_loggers.http_grpc", ConfigType: &accesslog.AccessLog_TypedConfig{TypedConfig: config},
		Filter: logIfAll(enabled, logIfAny(failureFilters()...)),
	})
	return err
}

// failureFilters match failing requests, and also the gRPC streams that their callers cancel, which the dataplane ignores.
func failureFilters() []*accesslog.AccessLogFilter {
	// Envoy derives a gRPC status for every response without one, and that for 200 is UNKNOWN.
	grpcType := &matcher.StringMatcher{MatchPattern: &matcher.StringMatcher_Prefix{Prefix: "application/grpc"}}
	isGRPC := &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_HeaderFilter{HeaderFilter: &accesslog.HeaderFilter{
		Header: &route.HeaderMatcher{Name: "content-type", HeaderMatchSpecifier: &route.HeaderMatcher_StringMatch{StringMatch: grpcType}},
	}}}
	ok := []accesslog.GrpcStatusFilter_Status{accesslog.GrpcStatusFilter_OK}
	notOK := &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_GrpcStatusFilter{
		GrpcStatusFilter: &accesslog.GrpcStatusFilter{Statuses: ok, Exclude: true},
	}}
	errorStatus := logIfStatus(accesslog.ComparisonFilter_GE, http.StatusBadRequest)
	noStatus := logIfStatus(accesslog.ComparisonFilter_EQ, 0)
	truncated := logIfFlag("UPE")
	return []*accesslog.AccessLogFilter{errorStatus, noStatus, truncated, logIfAll(isGRPC, notOK), logIfReset()}
}

// logIfReset matches the responses whose stream the application has reset (UR), or whose connection it has closed (UC). It leaves out the
// status 101, since a WebSocket that the application closes normally has UC too.
func logIfReset() *accesslog.AccessLogFilter {
	return logIfAll(logIfFlag("UR", "UC"), logIfStatus(accesslog.ComparisonFilter_GE, http.StatusOK))
}

// contentTypeTag lets the dataplane distinguish a truncated response from a gRPC call without a status. 0.7.0 requires the default:
// its dataplane takes an entry without the tag for gRPC.
func contentTypeTag() *tracing.CustomTag {
	header := &tracing.CustomTag_Header{Name: "content-type", DefaultValue: "none"}
	return &tracing.CustomTag{Tag: "content-type", Type: &tracing.CustomTag_RequestHeader{RequestHeader: header}}
}

func logIfFlag(flags ...string) *accesslog.AccessLogFilter {
	return &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_ResponseFlagFilter{
		ResponseFlagFilter: &accesslog.ResponseFlagFilter{Flags: flags},
	}}
}

func logIfAny(filters ...*accesslog.AccessLogFilter) *accesslog.AccessLogFilter {
	return &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_OrFilter{OrFilter: &accesslog.OrFilter{Filters: filters}}}
}

func logIfAll(filters ...*accesslog.AccessLogFilter) *accesslog.AccessLogFilter {
	return &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_AndFilter{AndFilter: &accesslog.AndFilter{Filters: filters}}}
}

func logIfStatus(op accesslog.ComparisonFilter_Op, status uint32) *accesslog.AccessLogFilter {
	comparison := &accesslog.ComparisonFilter{Op: op, Value: &core.RuntimeUInt32{DefaultValue: status}}
	return &accesslog.AccessLogFilter{FilterSpecifier: &accesslog.AccessLogFilter_StatusCodeFilter{
		StatusCodeFilter: &accesslog.StatusCodeFilter{Comparison: comparison},
	}}
}
