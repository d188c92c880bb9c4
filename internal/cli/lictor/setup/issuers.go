package setup

import (
	"context"
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor"
)

// issuers returns the issuers of the file, never nil.
func (f *SetupFile) issuers() []string {
	if f.Issuers == nil {
		return []string{}
	}
	return append([]string{}, *f.Issuers...)
}

// issuerNotes returns notes about other requirements for logins with tokens signed by AWS. It reads the AWS account if
// there are credentials.
func (f *SetupFile) issuerNotes(ctx context.Context) (notes []string) {
	if len(f.issuers()) == 0 {
		return nil
	}
	notes = append(notes, "To log in with web identity tokens, task roles need this statement in their IAM policy: "+lictor.TokenStatement)
	if f.hasClients && f.ClientPolicy == ownNode {
		notes = append(notes, "Logins with "+f.Names.ClientMethod+
			` still use signed requests (sts:GetCallerIdentity) instead of web identity tokens: client_policy = "own-node" `+
			`needs the task ID, which only a signed request proves. No action is needed.`)
	}
	config, err := f.loadAWS(ctx, f.Region)
	if err != nil {
		return notes
	}
	switch issuer, err := lictor.Issuer(ctx, config); {
	case err != nil:
		notes = append(notes, "Cannot check whether the AWS account issues web identity tokens: "+err.Error())
	case issuer == "":
		notes = append(notes, "The AWS account does not issue web identity tokens yet. Enable them with: "+lictor.EnableIssuer)
	case !slices.Contains(f.issuers(), issuer):
		notes = append(notes, "Add the AWS account's issuer to the \"issuers\" list in the setup file: "+issuer)
	}
	return notes
}
