package taskdefinition

import (
	_ "embed"
	"strconv"
	"strings"
	"text/template"

	"github.com/lictor/lictor/internal/lib/shellquote"
)

// startScriptText is the documents' start-up script of the consul-client container, which sh -ec runs. It
// names the node for the task, as consul-ecs client does, so that a token for that node alone is enough.
//
//go:embed script.sh
var startScriptText string

var startScript = template.Must(template.New("").Funcs(template.FuncMap{"quote": shellquote.Quote, "hcl": heredocHCL}).Parse(startScriptText))

// startScript returns the script for this task.
func (d *decorator) startScript() (string, error) {
	var b strings.Builder
	err := startScript.Execute(&b, struct {
		taskSettings
		LoggingIn bool
	}{d.taskSettings, d.loggingIn()})
	return b.String(), err
}

// heredocHCL returns an HCL string literal for the script's here-document, with $, ` and \ escaped for the shell.
func heredocHCL(s string) string {
	literal := strings.NewReplacer("$", `\x24`, "`", `\x60`).Replace(strconv.Quote(s))
	return strings.ReplaceAll(literal, `\`, `\\`)
}
