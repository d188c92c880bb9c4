package taskrun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
)

// processLabel is the label of containers and volumes with the process that created them; see processID.
const processLabel = "lictor.process"

// namePrefix begins the names of all containers, as those of the ECS agent.
const namePrefix = "ecs-"

// processID identifies a process by the boot of its machine, its PID namespace, its PID and its start time. It returns
// fs.ErrNotExist if the process has ended.
func processID(pid int) (string, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return "", err
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "", err
	}
	// The second field is the name of the program in parentheses, which may contain spaces.
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	const state, startTime = 0, 19
	if len(fields) <= startTime {
		return "", fmt.Errorf("unexpected content of /proc/%d/stat: %s", pid, stat)
	}
	if string(fields[state]) == "Z" {
		return "", fs.ErrNotExist
	}
	return fmt.Sprintf("%s %s %d %s", bytes.TrimSpace(boot), namespace, pid, fields[startTime]), nil
}

// ended reports whether a process has ended. It is false for processes of other machines and PID namespaces.
func ended(process string) bool {
	self, err := processID(os.Getpid())
	if err != nil {
		return false
	}
	of, own := strings.Fields(process), strings.Fields(self)
	if len(of) != len(own) || of[0] != own[0] || of[1] != own[1] {
		return false
	}
	pid, err := strconv.Atoi(of[2])
	if err != nil {
		return false
	}
	now, err := processID(pid)
	return errors.Is(err, fs.ErrNotExist) || err == nil && now != process // another process may have the same PID now
}

// removeLeftovers removes the containers, volumes and cgroups of processes that were killed before they could do so.
func (e *Engine) removeLeftovers(ctx context.Context) error {
	labeled := "filters=" + url.QueryEscape(`{"label":["`+processLabel+`"]}`)
	var containers []struct {
		ID     string `json:"Id"`
		Names  []string
		Labels map[string]string
	}
	if err := e.call(ctx, http.MethodGet, "/containers/json?all=1&"+labeled, nil, &containers); err != nil {
		return err
	}
	for _, c := range containers {
		// An image that docker commit creates from a container has its labels, and so have the user's containers of that image.
		own := slices.ContainsFunc(c.Names, func(name string) bool { return strings.HasPrefix(name, "/"+namePrefix) })
		if own && ended(c.Labels[processLabel]) {
			e.remove(c.ID)
			removeCgroup(c.Labels[cgroupLabel])
		}
	}
	var volumes struct {
		Volumes []struct {
			Name   string
			Labels map[string]string
		}
	}
	if err := e.call(ctx, http.MethodGet, "/volumes?"+labeled, nil, &volumes); err != nil {
		return err
	}
	for _, v := range volumes.Volumes {
		if ended(v.Labels[processLabel]) {
			_ = e.call(ctx, http.MethodDelete, "/volumes/"+v.Name, nil, nil) // another process may remove it at the same time
		}
	}
	return nil
}
