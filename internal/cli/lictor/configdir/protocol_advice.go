package configdir

import (
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// adaptAdvice completes the servers' advice to write a Protocol. They do not know services.yaml, which such an entry would contradict.
func (p *plan) adaptAdvice(result *configentry.TxnResult) {
	if p.services == nil {
		return
	}
	adapt := func(text *string) {
		setsProtocol := strings.Contains(*text, "set Protocol") || strings.Contains(*text, "set the same Protocol")
		if setsProtocol && !strings.Contains(*text, servicesfile.Name) {
			*text += "; for a service in " + servicesfile.Name + ", set its protocol there instead"
		}
	}
	for _, messages := range [][]configentry.TxnMessage{result.Errors, result.Warnings} {
		for i := range messages {
			adapt(&messages[i].What)
		}
	}
	for i := range result.Advice {
		adapt(&result.Advice[i])
	}
}
