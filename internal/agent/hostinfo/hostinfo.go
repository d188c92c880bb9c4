// Package hostinfo describes the machine of an agent, with the field names of /v1/agent/host. Values that the system
// does not provide are empty.
package hostinfo

import (
	"os"
	"runtime"
	"time"
)

// Info is the state of a machine at CollectionTime.
type Info struct {
	Memory         Memory
	CPU            []CPU
	Host           Host
	Disk           Disk
	CollectionTime int64    // nanoseconds since 1970
	Errors         []string // errors while reading the state
}

// Memory is in bytes.
type Memory struct {
	Total       uint64  `json:"total"`
	Available   uint64  `json:"available"`
	Used        uint64  `json:"used"`
	UsedPercent float64 `json:"usedPercent"`
	Free        uint64  `json:"free"`
	Active      uint64  `json:"active"`
	Inactive    uint64  `json:"inactive"`
	Buffers     uint64  `json:"buffers"`
	Cached      uint64  `json:"cached"`
	SwapTotal   uint64  `json:"swapTotal"`
	SwapFree    uint64  `json:"swapFree"`
}

// CPU is a logical processor.
type CPU struct {
	CPU       int     `json:"cpu"`
	VendorID  string  `json:"vendorId"`
	Family    string  `json:"family"`
	Model     string  `json:"model"`
	Cores     int     `json:"cores"`
	ModelName string  `json:"modelName"`
	Mhz       float64 `json:"mhz"`
}

// Host is the operating system.
type Host struct {
	Hostname        string `json:"hostname"`
	Uptime          uint64 `json:"uptime"`   // seconds
	BootTime        uint64 `json:"bootTime"` // seconds since 1970
	Procs           uint64 `json:"procs"`
	OS              string `json:"os"`
	Platform        string `json:"platform"`
	PlatformVersion string `json:"platformVersion"`
	KernelVersion   string `json:"kernelVersion"`
	KernelArch      string `json:"kernelArch"`
}

// Disk is the usage of the file system with Path, in bytes.
type Disk struct {
	Path        string  `json:"path"`
	Total       uint64  `json:"total"`
	Free        uint64  `json:"free"`
	Used        uint64  `json:"used"`
	UsedPercent float64 `json:"usedPercent"`
	InodesTotal uint64  `json:"inodesTotal"`
	InodesUsed  uint64  `json:"inodesUsed"`
	InodesFree  uint64  `json:"inodesFree"`
}

// Work is the time that a logical processor has spent since the start of the machine, by state. The unit does not
// matter.
type Work struct {
	CPU                        string // cpu0 and so on
	User, System, Idle, IOWait float64
	All                        float64 // total, also of states without a field
}

// Since returns the time in each state since before, in percent.
func (w Work) Since(before Work) Work {
	part := func(now, then float64) float64 { return max(0, now-then) / max(1, w.All-before.All) * 100 }
	return Work{
		CPU: w.CPU, User: part(w.User, before.User), System: part(w.System, before.System), Idle: part(w.Idle, before.Idle),
		IOWait: part(w.IOWait, before.IOWait), All: part(w.All, before.All),
	}
}

// Collect reads the current state. path selects the file system; empty is the current directory.
func Collect(path string) Info {
	if path == "" {
		path = "."
	}
	info := Info{CPU: []CPU{}, CollectionTime: time.Now().UnixNano(), Errors: []string{}}
	info.Disk.Path = path
	info.Host.OS, info.Host.KernelArch = runtime.GOOS, runtime.GOARCH
	note := func(err error) {
		if err != nil {
			info.Errors = append(info.Errors, err.Error())
		}
	}
	var err error
	info.Host.Hostname, err = os.Hostname()
	note(err)
	collectSystem(&info, note)
	return info
}

// percent returns used as a percentage of total.
func percent(used, total uint64) float64 {
	if total == 0 {
		return 0
	}
	return float64(used) / float64(total) * 100
}
