// Reads forms as a server of net/http does. Each line of the input is a JSON object with a content
// type and a body. Each line of the output lists the fields and files, or is null for a refusal.
package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
)

type form struct{ Type, Body []byte }

type field struct {
	Name   []byte
	Value  []byte
	IsFile bool
}

func read(given form) []field {
	request := http.Request{
		Method: "POST",
		Header: http.Header{"Content-Type": {string(given.Type)}},
		Body:   io.NopCloser(bytes.NewReader(given.Body)),
	}
	if request.ParseMultipartForm(1<<20) != nil {
		return nil
	}
	defer request.MultipartForm.RemoveAll()
	fields := []field{}
	for name, values := range request.MultipartForm.Value {
		for _, value := range values {
			fields = append(fields, field{[]byte(name), []byte(value), false})
		}
	}
	for name := range request.MultipartForm.File {
		fields = append(fields, field{[]byte(name), []byte{}, true})
	}
	return fields
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var given form
		if input.Decode(&given) != nil || output.Encode(read(given)) != nil {
			return
		}
	}
}
