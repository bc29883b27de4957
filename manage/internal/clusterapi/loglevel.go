package clusterapi

import (
	"log/slog"
	"net/http"

	"github.com/troupe-go/troupe/manage/internal/web"
)

// rootLogger is the only logger that there is: a slog.Logger has no name.
const rootLogger = "ROOT"

// LogLevel answers with the level of the node's log.
func (a *API) LogLevel(w http.ResponseWriter, r *http.Request) {
	if knowsLogger(w, r) {
		web.WriteText(w, http.StatusOK, a.Level.Level().String())
	}
}

// SetLogLevel sets that level to ?level=. It logs the change at the new level, so that the entry is
// never filtered out.
func (a *API) SetLogLevel(w http.ResponseWriter, r *http.Request) {
	if !knowsLogger(w, r) {
		return
	}
	sent := r.URL.Query().Get("level")
	var level slog.Level
	if err := level.UnmarshalText([]byte(sent)); err != nil {
		web.WriteText(w, http.StatusBadRequest, "level must be DEBUG, INFO, WARN or ERROR, or one with a number added such as DEBUG-4\n")
		return
	}
	a.Level.Set(level)
	a.Node.Log().Log(r.Context(), level, "log level changed", slog.String("to", level.String()))
	web.WriteText(w, http.StatusOK, "OK")
}

// knowsLogger reports whether a request is about the root logger, and answers with 404 if not.
func knowsLogger(w http.ResponseWriter, r *http.Request) bool {
	q := r.URL.Query()
	if name := q.Get("logger"); q.Has("logger") && name != rootLogger {
		web.WriteText(w, http.StatusNotFound, "there is no such logger: the only one is "+rootLogger+"\n")
		return false
	}
	return true
}
