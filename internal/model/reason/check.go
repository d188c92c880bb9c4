package reason

import "strings"

// checkLine starts the last line of a check's output. A check has no field for a code, and a client agent accepts only a status and an
// output.
const checkLine = "\nreason: "

// CheckOutput returns the output of a health check with a code.
func CheckOutput(code Code, text string) string { return text + checkLine + string(code) }

// OfCheck returns the code in the output of a health check, "" if there is none.
func OfCheck(output string) Code {
	if i := strings.LastIndex(output, checkLine); i >= 0 {
		return Code(output[i+len(checkLine):])
	}
	return ""
}
