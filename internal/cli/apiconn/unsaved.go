package apiconn

import (
	"net/http"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/model/recovery"
)

const unsavedAdvice = "What this command has written is in force, but the loss of all servers may undo it.\n" +
	"Do not write it again: the servers keep trying to save it.\n" +
	"It is safe once SavedIndex has reached DueIndex in GET " + recovery.BackupPath + "."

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
