package taskrun

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

// pauseImage has only the program of the container that holds the network of a task, as in ECS.
const pauseImage = "lictor-pause:1"

// pauseCode has the machine code that waits forever, by architecture of the engine.
var pauseCode = map[string]struct {
	machine elf.Machine
	code    []byte
}{
	"amd64": {elf.EM_X86_64, []byte{
		0xb8, 34, 0, 0, 0, // mov eax, SYS_pause
		0x0f, 0x05, // syscall
		0xeb, 0xf7, // jmp to the beginning
	}},
	"arm64": {elf.EM_AARCH64, []byte{
		0x00, 0x00, 0x80, 0xd2, // mov x0, 0
		0x01, 0x00, 0x80, 0xd2, // mov x1, 0
		0x02, 0x00, 0x80, 0xd2, // mov x2, 0
		0x03, 0x00, 0x80, 0xd2, // mov x3, 0
		0x28, 0x09, 0x80, 0xd2, // mov x8, SYS_ppoll
		0x01, 0x00, 0x00, 0xd4, // svc 0
		0xfa, 0xff, 0xff, 0x17, // b to the beginning
	}},
}

// pauseProgram returns a static Linux program that waits forever.
func pauseProgram(arch string) ([]byte, error) {
	p, ok := pauseCode[arch]
	if !ok {
		return nil, fmt.Errorf("docker: the architecture %s is neither amd64 nor arm64", arch)
	}
	const header, segment, at = 64, 56, 0x400000
	size := uint64(header + segment + len(p.code))
	file := elf.Header64{
		Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
		Type:  uint16(elf.ET_EXEC), Machine: uint16(p.machine), Version: uint32(elf.EV_CURRENT),
		Entry: at + header + segment, Phoff: header, Ehsize: header, Phentsize: segment, Phnum: 1,
	}
	load := elf.Prog64{Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_X), Vaddr: at, Paddr: at, Filesz: size, Memsz: size, Align: 0x10000}
	var b bytes.Buffer
	for _, part := range []any{file, load, p.code} {
		if err := binary.Write(&b, binary.LittleEndian, part); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}

// importPause creates the image of the pause container unless the engine has it.
func (e *Engine) importPause(ctx context.Context) error {
	if e.call(ctx, http.MethodGet, "/images/"+pauseImage+"/json", nil, nil) == nil {
		return nil
	}
	var version struct{ Arch string }
	if err := e.call(ctx, http.MethodGet, "/version", nil, &version); err != nil {
		return err
	}
	program, err := pauseProgram(version.Arch)
	if err != nil {
		return err
	}
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	if err := w.WriteHeader(&tar.Header{Name: "pause", Mode: 0o755, Size: int64(len(program))}); err != nil {
		return err
	}
	if _, err := w.Write(program); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	name, tag, _ := strings.Cut(pauseImage, ":")
	resp, err := e.send(ctx, http.MethodPost, "/images/create?fromSrc=-&repo="+name+"&tag="+tag, "application/x-tar", &files)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // the image exists after the end of the response
	return e.call(ctx, http.MethodGet, "/images/"+pauseImage+"/json", nil, nil)
}

// startPause starts the pause container of the task, and returns its network namespace.
func (t *Task) startPause(h *host) (*os.File, error) {
	id := rand.Text()
	e, ctx := t.runner.options.Engine, context.Background()
	var err error
	t.cgroup = e.newCgroup(id) // also without limits, so that the containers' shares count only against each other
	if t.pause, err = e.create(ctx, namePrefix+t.definition.Family+"-pause-"+id, containerConfig{
		Image: pauseImage, Entrypoint: []string{"/pause"}, Hostname: h.name, Labels: map[string]string{cgroupLabel: t.cgroup},
		HostConfig: hostConfig{NetworkMode: "none", CgroupParent: t.cgroup, ExtraHosts: []string{h.name + ":" + h.addr}},
	}); err != nil {
		return nil, err
	}
	if err := e.call(ctx, http.MethodPost, "/containers/"+t.pause+"/start", nil, nil); err != nil {
		return nil, err
	}
	var started struct {
		State     struct{ Pid int }
		HostsPath string
	}
	if err := e.call(ctx, http.MethodGet, "/containers/"+t.pause+"/json", nil, &started); err != nil {
		return nil, err
	}
	t.hostsFile = started.HostsPath
	process := fmt.Sprintf("/proc/%d/", started.State.Pid)
	ns, err := os.Open(process + "ns/net")
	// With an engine on another machine, the process ID belongs to another process or to none. The cgroup has the ID of the
	// container, also before the process has executed its program.
	if cgroup, _ := os.ReadFile(process + "cgroup"); !bytes.Contains(cgroup, []byte(t.pause)) {
		_ = ns.Close()
		return nil, fmt.Errorf("%w: the Docker engine runs on another machine", ErrIsolation)
	}
	if err != nil {
		return nil, fmt.Errorf("open the network of a container: %w", err)
	}
	if err := t.setLimits(); err != nil {
		_ = ns.Close()
		return nil, fmt.Errorf("limit the size of a task: %w", err)
	}
	return ns, nil
}

// removePause removes the pause container, if there is one, and the cgroup of the task.
func (t *Task) removePause() {
	if t.pause != "" {
		t.runner.options.Engine.remove(t.pause)
		removeCgroup(t.cgroup)
	}
}
