//go:build ci || release

package controlplane

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/tier"
)

func failKMS(service, _ string) awslocal.Fault {
	if service == "kms" {
		return awslocal.Fault{Status: 400, Code: "KMSInvalidStateException"}
	}
	return awslocal.Fault{}
}

func TestKMSOutage_DeploymentWaits(t *testing.T) {
	tier.In(t, "ci:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Create(1)
	s.AwaitSteady()
	s.expectOwnMeshCA()
	old := s.Tasks()[0]
	s.SetFault(failKMS)
	s.Deploy(nil)
	s.Await("the new server's warning", 0, func() error {
		if !slices.Contains(s.Tasks(), old) {
			t.Fatal("SAFETY: a server that cannot sign has replaced the one that can")
		}
		for _, task := range s.Tasks() {
			if task != old && strings.Contains(task.Log(controlplane.Container), "not healthy until it can sign") {
				return nil
			}
		}
		return errors.New("no task has logged it")
	})
	s.awaitLog(`"CAProviderFailed":1`)
	s.expectOwnMeshCA()

	s.SetFault(func(string, string) awslocal.Fault { return awslocal.Fault{} })
	<-old.Done()
	s.AwaitSteady()
	s.awaitLog(`"CAProviderFailed":0`)
	s.awaitLog(`"SettingsFailed":0`)
}

func TestKMSOutage_LostServersAreReplaced(t *testing.T) {
	tier.In(t, "release:servers")
	t.Parallel()
	s := newIdle(t, controlplane.New(t, controlplane.Options{}), "mesh")
	s.Create(3)
	s.AwaitSteady()
	s.expectOwnMeshCA()
	s.SetFault(failKMS)
	for _, count := range []int{1, 2} {
		lost := s.Tasks()[:count]
		kill(lost...)
		s.Await("three servers that have joined", 0, func() error {
			joined := 0
			for _, task := range s.Tasks() {
				if !slices.Contains(lost, task) && strings.Contains(task.Log(controlplane.Container), "has joined its cluster") {
					joined++
				}
			}
			if joined < 3 {
				return errors.New("some have not")
			}
			return nil
		})
		s.AwaitSteady()
		s.put("written")
	}
	s.awaitLog(`"CAProviderFailed":1`)
}
