package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/backoff"
)

const (
	// roundTrip delays each request of a command to the servers and to AWS. A laptop's take longer, so the table also has their number.
	roundTrip = 10 * time.Millisecond

	waitRepeats = 5 // of a task's start, and of the map's update on each server
)

// waitSizes are numbers of services. One system grows to each in turn.
var waitSizes = []int{40, 400}

// measureWaits measures what people wait for.
func (f *fleet) measureWaits() error {
	s, err := f.newTeamSystem()
	if err != nil {
		return err
	}
	for _, size := range waitSizes {
		f.logf("%d services", size)
		s.grow(size)
		err := inOrder(s.measureFirstApply, s.startTasks, s.measureMap, s.measureFirstCall, s.measureNewCall, s.measureDoctor)
		if err != nil {
			return err
		}
	}
	return nil
}

func waitFigure(name string, size int) string { return fmt.Sprint("waits.", name, ".", size) }

func (s *teamSystem) recordWait(name string, value float64) {
	s.record(waitFigure(name, len(s.team)), value)
}

func waitRows() (rows []row) {
	for _, r := range []struct{ label, unit, name string }{
		{"from a sidecar's start to its first call by name, p50", "ms", "call"},
		{"lictor apply of the new services", "s", "apply"},
		{"lictor apply of a new call", "s", "change"},
		{"its requests", "", "change.requests"},
		{"lictor doctor", "s", "doctor"},
		{"its requests", "", "doctor.requests"},
		{"servers' CPU for an update of the map", "ms", "map.cpu"},
		{"bytes that the servers write for it", "KiB", "map.bytes"},
		{"updates of the open map while tasks are replaced", "a minute", "map.rate"},
	} {
		label := fmt.Sprintf("%s (%d; %d services)", r.label, waitSizes[0], waitSizes[1])
		rows = append(rows, row{label, r.unit, func(all results) (values []float64) {
			for _, size := range waitSizes {
				values = append(values, all.get(waitFigure(r.name, size), smallFleet))
			}
			return values
		}})
	}
	return rows
}

func (s *teamSystem) measureFirstApply() error {
	err := s.measureApply("apply")
	if err != nil && s.build.baseline { // 0.6.0 has no services.yaml
		s.logf("writing the entries through the API: %v", err)
		return s.putEntries()
	}
	return err
}

func (s *teamSystem) measureNewCall() error {
	caller := s.team[len(s.team)-1]
	caller.upstreams = append(caller.upstreams, s.team[1])
	if err := s.measureApply("change"); !s.build.baseline {
		return err
	}
	return nil
}

func (s *teamSystem) measureApply(name string) error {
	dir, err := s.writeServicesFile()
	if err != nil {
		return err
	}
	return s.measureCommand(name, "apply", "-yes", dir)
}

func (s *teamSystem) measureDoctor() error {
	err := s.measureCommand("doctor", "doctor", "-all")
	if _, hasFindings := errors.AsType[*exec.ExitError](err); hasFindings { // there is no controller
		return nil
	}
	return err
}

// measureCommand runs lictor as behind the tunnel of lictor connect. With -keep, its output stays in a file.
func (s *teamSystem) measureCommand(name string, args ...string) error {
	var requests atomic.Int64
	distant := func(next http.Handler) *httptest.Server {
		return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			backoff.For(r.Context(), roundTrip)
			next.ServeHTTP(w, r)
		}))
	}
	tunnel := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: fmt.Sprint(serverIPs[0], ":", s.servers.httpsPort)})
	tunnel.Transport = s.servers.client.Transport
	servers, aws := distant(tunnel), distant(s.aws)
	defer servers.Close()
	defer aws.Close()

	cmd := exec.CommandContext(s.ctx, s.build.program("lictor"), args...)
	cmd.Env = []string{
		"HOME=" + s.dir, "CONSUL_HTTP_ADDR=" + servers.URL, "CONSUL_HTTP_TOKEN=" + management,
		"AWS_ENDPOINT_URL=" + aws.URL, "AWS_REGION=" + region, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + awslocal.DemoAccessKey, "AWS_SECRET_ACCESS_KEY=" + awslocal.DemoSecret,
	}
	began := time.Now()
	output, err := cmd.CombinedOutput()
	if err == nil || args[0] == "doctor" {
		s.recordWait(name, time.Since(began).Seconds())
		s.recordWait(name+".requests", float64(requests.Load()))
	}
	if err != nil {
		err = fmt.Errorf("lictor %s: %w: %.500s", args[0], err, output)
	}
	return errors.Join(err, os.WriteFile(fmt.Sprint(s.dir, "/", waitFigure(name, len(s.team)), ".txt"), output, 0o600))
}

// measureMap requests the map's content from each server. An idle open page does so every 11 s. Here the updates follow
// each other at once, since the changes of the idle CPU would outweigh them.
func (s *teamSystem) measureMap() error {
	jar, _ := cookiejar.New(nil) // it cannot fail
	browser := &http.Client{Transport: s.servers.client.Transport, Jar: jar}
	for _, ip := range serverIPs {
		response, err := browser.PostForm(s.servers.url(ip, "/ui/login"), url.Values{"secret": {management}})
		if err != nil {
			return err
		}
		_ = response.Body.Close()
	}

	if err := s.sleep(s.idle / 3); err != nil { // raft's snapshot and the garbage of the start
		return err
	}
	written := s.servers.written()
	idle, err := s.measure("idle", func() error { return s.sleep(s.idle) })
	if err != nil {
		return err
	}
	idleBytes := s.servers.written() - written
	updates := waitRepeats * len(serverIPs)
	written += idleBytes
	u, err := s.measure(waitFigure("map", len(s.team)), func() (err error) {
		for n := range updates {
			_, updateErr := s.updateMap(browser, serverIPs[n%len(serverIPs)], "0")
			err = errors.Join(err, updateErr)
		}
		return err
	})
	share := u.elapsed.Seconds() / idle.elapsed.Seconds()
	s.recordWait("map.cpu", (milliseconds(u.cpu)-share*milliseconds(idle.cpu))/float64(updates))
	s.recordWait("map.bytes", (float64(s.servers.written()-written)-share*float64(idleBytes))/1024/float64(updates))
	if err != nil {
		return err
	}
	return s.measureMapRate(browser)
}

// measureMapRate follows the map like its script, while a task's health changes twice a second.
func (s *teamSystem) measureMapRate(browser *http.Client) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	s.background.Go(func() {
		t := s.team[1].tasks[0]
		pause := func() error { return s.sleep(time.Second / 2) }
		for ctx.Err() == nil {
			_ = s.failOn(inOrder(t.reportCritical, pause, t.reportPassing, pause))
		}
	})
	index, err := s.updateMap(browser, serverIPs[0], "0")
	began, updates := time.Now(), 0
	for ; err == nil && time.Since(began) < reportInterval; updates++ {
		backoff.For(ctx, time.Second)
		index, err = s.updateMap(browser, serverIPs[0], index)
	}
	s.recordWait("map.rate", float64(updates)/time.Since(began).Minutes())
	return err
}

// updateMap waits for a change after an index, and returns the next one.
func (s *teamSystem) updateMap(browser *http.Client, ip, since string) (index string, err error) {
	request, err := http.NewRequestWithContext(s.ctx, http.MethodGet, s.servers.url(ip, "/ui/map"), nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Lictor-Since", since)
	response, err := browser.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("the map: %s: %.500s", response.Status, page)
	}
	return response.Header.Get("Lictor-Index"), err
}

// measureFirstCall starts real sidecars that call a running one.
func (s *teamSystem) measureFirstCall() error {
	callee, err := s.runReal(realSpec{service: calleeName, sidecar: true})
	if err != nil {
		return err
	}
	defer callee.stop()
	var delays []float64
	for range 1 + waitRepeats {
		delay, err := s.startAndCall()
		if err != nil {
			return err
		}
		delays = append(delays, milliseconds(delay))
	}
	s.recordWait("call", median(delays[1:])) // the first has waited for the callee
	return nil
}

func (s *teamSystem) startAndCall() (time.Duration, error) {
	port := strconv.Itoa(s.namePort)
	t, err := s.runReal(realSpec{service: callerName, sidecar: true, flags: []string{"-name-port", port}})
	if err != nil {
		return 0, err
	}
	defer t.stop()
	for {
		ip, err := t.lookUp(calleeName)
		t.upstream = ip + ":" + port
		if err == nil && t.callAndClose() == nil {
			return time.Since(t.began), nil
		}
		if err := s.sleep(5 * time.Millisecond); err != nil {
			return 0, fmt.Errorf("the first call: %w\n%s", err, t.logs())
		}
	}
}
