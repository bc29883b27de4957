package control

// The reasons for dropping a frame of the delivery protocol. DropBack, DropRepeat, DropLate, DropConfirm and DropQuestion
// do not mean that a message was lost.
const (
	DropBack      = "not taken, and sent again later"
	DropConfirm   = "confirmation not sent"
	DropEnvelope  = "envelope not understood"
	DropLate      = "not put in order, but handled at once"
	DropQuestion  = "question about messages not sent"
	DropRedirect  = "redirection of an ask not sent"
	DropRepeat    = "repeat suppressed"
	DropReplyLost = "reply lost with a former owner"
)
