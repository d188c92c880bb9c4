package collect

import (
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/dev/awslocal"
)

const (
	alarmAccount = "123456789012"
	alarmTopics  = "arn:aws:sns:us-west-2:" + alarmAccount + ":"
)

// localAccount returns a local AWS, and its user who may do some actions.
func localAccount(t *testing.T, actions ...string) (*awslocal.Server, *Account) {
	t.Helper()
	key := awslocal.AccessKey{ID: "AKIA0000000000001", Secret: awslocal.DemoSecret}
	user := awslocal.User{
		Name: "reader", ID: "AIDA0000000000001", AccessKeys: []awslocal.AccessKey{key},
		Permissions: []awslocal.Permission{{Action: actions, Resource: []string{"*"}}},
	}
	fixture := awslocal.Fixture{Accounts: []awslocal.Account{{ID: alarmAccount, Users: []awslocal.User{user}}}}
	local, err := awslocal.New(fixture, awslocal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(local)
	t.Cleanup(server.Close)
	return local, &Account{Config: aws.Config{
		Region: "us-west-2", BaseEndpoint: &server.URL, Credentials: credentials.NewStaticCredentialsProvider(key.ID, key.Secret, ""),
	}}
}

func TestAlarms_OnLaterPages(t *testing.T) {
	local, account := localAccount(t, "cloudwatch:DescribeAlarms")
	local.SetAlarms(alarmAccount, "us-west-2", append(
		slices.Repeat([]awslocal.Alarm{{Name: "other", Namespace: "AWS/ECS", Actions: []string{alarmTopics + "other"}}}, 120),
		awslocal.Alarm{Name: "prod-no-leader", Namespace: "Lictor/prod", Actions: []string{alarmTopics + "a"}},
		awslocal.Alarm{Name: "test-no-leader", Namespace: "Lictor/test", Actions: []string{alarmTopics + "b"}, ActionsDisabled: true},
	)...)

	want := []facts.Alarm{
		{Servers: "prod", Actions: []string{alarmTopics + "a"}, Enabled: true},
		{Servers: "test", Actions: []string{alarmTopics + "b"}},
	}
	if got, err := account.Alarms(t.Context()); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Alarms() = %+v, %v; want %+v", got, err, want)
	}
}

func TestHasSubscriber(t *testing.T) {
	local, account := localAccount(t, "sns:ListSubscriptionsByTopic")
	pending := slices.Repeat([]awslocal.Subscription{{Address: "a@example.com"}}, 150)
	local.SetTopic(alarmTopics + "empty")
	local.SetTopic(alarmTopics+"pending", pending...)
	local.SetTopic(alarmTopics+"confirmed", append(pending, awslocal.Subscription{Address: "b@example.com", Confirmed: true})...)

	for name, want := range map[string]bool{"empty": false, "pending": false, "deleted": false, "confirmed": true} {
		if got, err := account.HasSubscriber(t.Context(), alarmTopics+name); err != nil || got != want {
			t.Errorf("HasSubscriber(%s) = %t, %v; want %t", name, got, err, want)
		}
	}
}

func TestAlarms_WithoutPermission(t *testing.T) {
	_, account := localAccount(t, "ecs:ListTasks")
	if _, err := account.Alarms(t.Context()); !inspect.AccessDenied(err) {
		t.Errorf("Alarms() returns %v, want a denial", err)
	}
	if _, err := account.HasSubscriber(t.Context(), alarmTopics+"a"); !inspect.AccessDenied(err) {
		t.Errorf("HasSubscriber() returns %v, want a denial", err)
	}
}
