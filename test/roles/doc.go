// Package roles calls every route and gRPC method of a real server as viewer, operator and controller. None of them may obtain
// a secret, or change who is trusted.
package roles
