package review

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

// Acceptances are the values of the flag -accept, each ID, ID:SUBJECT or ID:SUBJECT@DIGEST.
type Acceptances []string

// Add adds a value of the flag.
func (all *Acceptances) Add(text string) error {
	if _, subject, hasSubject := strings.Cut(text, ":"); hasSubject && subject == "" {
		return errors.New("the subject after the colon is empty")
	}
	*all = append(*all, text)
	return nil
}

var digestSuffix = regexp.MustCompile(`(?i)@[0-9a-f]{8}$`)

func hasDigest(subject string) bool { return digestSuffix.MatchString(subject) }

// BoundSubject returns the subject that accepts this finding and no later change.
func (r Result) BoundSubject() string {
	if r.Digest == "" {
		return r.Subject
	}
	return r.Subject + "@" + r.Digest
}

// AcceptFlag returns the flag that accepts a finding of the line, for a POSIX shell.
func (l *Line) AcceptFlag(r Result) string {
	return shellquote.Command("-accept", string(l.ID)+":"+r.BoundSubject())
}

// Outcome is the effect of a value of -accept.
type Outcome struct {
	Value   string
	Matched bool
	// Flags have the current digests: of the findings that Value has matched without one, or else of the open ones with its subject.
	Flags []string
}

// shownFlags is the number of flags in a message.
const shownFlags = 5

// Message returns a warning or a note for the user, "" if the value is bound and current.
func (o Outcome) Message() string {
	flags := plural.Join(o.Flags[:min(len(o.Flags), shownFlags)], len(o.Flags), " ")
	if len(o.Flags) > shownFlags {
		flags += ", which -security -all prints without this value"
	}
	switch {
	case o.Matched && flags == "":
		return ""
	case o.Matched:
		return fmt.Sprintf("Note: -accept %s also accepts whatever is added later; to accept only what there is now, pass %s", o.Value, flags)
	case flags == "":
		return fmt.Sprintf("Warning: -accept %s matches no finding", o.Value)
	}
	return fmt.Sprintf("Warning: -accept %s matches no finding: the digest changes with what is found; pass %s", o.Value, flags)
}

// Apply marks findings as accepted, and returns an outcome for each value.
func (all Acceptances) Apply(lines Lines) ([]Outcome, error) {
	outcomes := make([]Outcome, len(all))
	for i, text := range all {
		l, subject := lines.named(text)
		if l == nil {
			id, _, _ := strings.Cut(text, ":")
			return nil, fmt.Errorf("-accept: no line has the ID %q; use one -accept ID:SUBJECT@DIGEST for each finding", id)
		}
		outcomes[i] = l.accept(subject)
		outcomes[i].Value = text
	}
	for i := range outcomes { // once it is known which findings stay open
		o := &outcomes[i]
		if !o.Matched {
			l, subject := lines.named(o.Value)
			o.Flags = l.openFlags(subject)
		}
		slices.Sort(o.Flags)
		o.Flags = slices.Compact(o.Flags)
	}
	return outcomes, nil
}

// named returns the line and the subject in a value of -accept.
func (all Lines) named(value string) (*Line, string) {
	id, subject, _ := strings.Cut(value, ":")
	return all.Find(ID(strings.ToLower(id))), subject
}

// accept accepts the findings with a subject, or all for "".
func (l *Line) accept(subject string) (o Outcome) {
	for i, f := range l.Findings {
		exact := strings.EqualFold(subject, f.BoundSubject())
		if !exact && subject != "" && !strings.EqualFold(subject, f.Subject) {
			continue
		}
		l.Findings[i].Status = Accepted
		o.Matched = true
		if !exact && hasDigest(f.BoundSubject()) {
			o.Flags = append(o.Flags, l.AcceptFlag(f))
		}
	}
	return o
}

// openFlags returns the flags for the findings that are not accepted, and have a subject with another digest.
func (l *Line) openFlags(subject string) (flags []string) {
	name := digestSuffix.ReplaceAllString(subject, "")
	for _, f := range l.Findings {
		if f.Status != Accepted && strings.EqualFold(name, digestSuffix.ReplaceAllString(f.Subject, "")) {
			flags = append(flags, l.AcceptFlag(f))
		}
	}
	return flags
}
