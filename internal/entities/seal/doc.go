// Package seal supports codecs that encrypt. Their bytes change with a random nonce or a new key, and so cannot
// be compared.
//
// Values are compared by a digest instead. A digest that is stored is encrypted with the same codec, because
// it would otherwise confirm a guess of the value.
//
// # Design decisions
//
//   - Troupe probes a codec to learn whether it encrypts, so a codec needs no method for that. A
//     deterministic cipher is treated like one with a nonce, because its bytes change with its key.
//   - During an outage of the codec, a send or timer of an in-memory entity waits only to decode
//     its argument. If encoding fails, the message fails. The codec's time in a SQL step counts
//     towards the attempt's Timeout.
package seal
