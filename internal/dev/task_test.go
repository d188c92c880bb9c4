package dev

import (
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
)

func TestStartTask_IsNoTaskOfTheService(t *testing.T) {
	w := &world{dir: t.TempDir()}
	var err error
	if w.aws, err = awslocal.New(awslocal.Demo(), awslocal.Options{}); err != nil {
		t.Fatal(err)
	}
	if err := w.aws.Start(t.Context(), "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	defer w.aws.Close()
	started, err := w.startTask("consul-ecs/web")
	if err != nil {
		t.Fatal(err)
	}
	if family := w.aws.Containers(started.ID)[0].Name; family == "web" { // the container has the name of the family
		t.Errorf("the task has the family %s, so the doctor expects it in the catalog", family)
	}
}
