// Package callsite finds the file and line of an application's code, for messages about its mistakes.
package callsite

import (
	"fmt"
	"path"
	"reflect"
	"runtime"
	"strings"
)

const module = "github.com/troupe-go/troupe/"

// A Stack has the innermost calls of a goroutine. Capturing it is much cheaper than printing it.
type Stack [10]uintptr

// Capture returns the calls that have led to its caller.
func Capture() (s Stack) {
	runtime.Callers(3, s[:])
	return s
}

// String returns "file.go:line" for the innermost call in the application, or "" if there is none.
func (s Stack) String() string {
	frames := runtime.CallersFrames(s[:])
	for {
		frame, more := frames.Next()
		if isApplication(&frame) {
			return position(frame.File, frame.Line)
		}
		if !more {
			return ""
		}
	}
}

func isApplication(f *runtime.Frame) bool {
	if inModule, ours := strings.CutPrefix(f.Function, module); ours {
		return strings.HasPrefix(inModule, "examples/") || strings.HasSuffix(f.File, "_test.go")
	}
	return f.Function != "" && !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "sync.")
}

// OfFunc returns "file.go:line" for the beginning of a function. A method value has no line, and gives its name.
func OfFunc(f any) string {
	code := runtime.FuncForPC(reflect.ValueOf(f).Pointer())
	if method, bound := strings.CutSuffix(code.Name(), "-fm"); bound {
		return path.Base(method)
	}
	return position(code.FileLine(code.Entry()))
}

func position(file string, line int) string { return fmt.Sprint(path.Base(file), ":", line) }
