package apiconn

import (
	"net/http"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
)

const unsavedAdvice = "Do not write it again, unless all servers are lost while lictor doctor still reports this: that may undo it."

// AcceptUnsaved returns a transport with which a command finishes its steps after a write that the servers' bucket lacks, and then fails.
func AcceptUnsaved(env *command.Env, next http.RoundTripper) http.RoundTripper {
	return apiclient.AcceptUnsaved{RoundTripper: next, Report: func(text string) bool {
		FailUnsaved(env, text)
		return true
	}}
}

// FailUnsaved makes the command fail at its end, with the servers' error for a write that their bucket lacks. The failure stays if a later
// write succeeds: the servers do not wait for the bucket at each route, so that shows nothing.
func FailUnsaved(env *command.Env, text string) {
	env.FailAtEnd("Error: " + text + "\n" + unsavedAdvice)
}
