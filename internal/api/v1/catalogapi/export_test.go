package catalogapi

// Internals for the tests in package discovery_test.
var ErrUnfinished = errUnfinished
var JoinKey = joinKey
var RoundTrip = roundTrip
