package finding

import (
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func service(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

func TestNew_UserTextStaysText(t *testing.T) {
	f := New(LoginDenied, Subject{About: AboutToken, Name: "{id}; rm x"}, Values{"id": "{name}"})
	if want := "consul acl auth-method explain -login-id '{id}; rm x'"; f.Command != want {
		t.Errorf("Command = %q, want %q", f.Command, want)
	}
}

func TestCompare_CauseFirst(t *testing.T) {
	warning := New(CallsSlow, OfService(service("a")), nil)
	consequence := New(Consequence, OfService(service("b")), nil)
	consequence.Origin = OfService(service("d"))
	symptom := New(CallsFail, OfService(service("c")), nil)
	cause := New(AppNotListening, OfService(service("d")), nil)

	var got []Code
	for _, f := range slices.SortedFunc(slices.Values([]Finding{warning, consequence, symptom, cause}), Compare) {
		got = append(got, f.Code)
	}
	if want := []Code{AppNotListening, CallsFail, Consequence, CallsSlow}; !slices.Equal(got, want) {
		t.Errorf("order = %q, want %q", got, want)
	}
}

func TestGroup_SameCalls(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(cause, symptom *Finding)
		want   int
	}{
		{"a cause hides its symptom", func(_, _ *Finding) {}, 1},
		{"of another service", func(cause, _ *Finding) { cause.Name = "db" }, 2},
		{"in another namespace", func(cause, _ *Finding) { cause.Namespace = "shop" }, 2},
		{"for another caller", func(cause, _ *Finding) { cause.Source = service("job") }, 2},
		{"a warning hides no error", func(cause, _ *Finding) { cause.Severity = Warning }, 2},
		{"some failures hide no outage", func(_, symptom *Finding) { symptom.Blocks = true }, 2},
		{"a code of a later release", func(_, symptom *Finding) { symptom.Code = "later" }, 2},
	} {
		cause, symptom := New(AppNotListening, OfService(service("api")), nil), New(CallsFail, OfService(service("api")), nil)
		symptom.Source = service("web")
		tc.change(&cause, &symptom)
		if got := Summaries(Group([]Finding{symptom, cause})); len(got) != tc.want {
			t.Errorf("%s: Group() = %q, want %d findings", tc.name, got, tc.want)
		}
	}
}

func TestGroup_LastStopFollowsFromMissingTasks(t *testing.T) {
	web := OfService(service("web"))
	for _, stop := range []Code{ContainerExited, StoppedForOtherReason} {
		problems := Group([]Finding{New(stop, web, nil), New(TasksMissing, web, nil)})
		if len(problems) != 1 || problems[0].Cause.Code != TasksMissing {
			t.Errorf("Group() = %v, want %s as an effect of %s", problems, stop, TasksMissing)
		}
	}
}
