// Reads one body in base64 from each line, and prints what encoding/json finds in it.
package main

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
)

type request struct {
	Model json.RawMessage `json:"model"`
	Kinds json.RawMessage `json:"kinds"`
	Tools []struct {
		Model json.RawMessage `json:"model"`
	} `json:"tools"`
	Params struct {
		Name json.RawMessage `json:"name"`
		Task struct {
			ID json.RawMessage `json:"id"`
		} `json:"task"`
	} `json:"params"`
}

// fields returns the values in each object of a body, or nil if the body is refused.
func fields(body []byte, decode func([]byte, any) error) []map[string][]byte {
	requests := make([]request, 1)
	var target any = &requests[0]
	if bytes.HasPrefix(bytes.TrimSpace(body), []byte("[")) {
		target = &requests
	}
	// After a value of a wrong type, such as a list for params, Go still fills the other fields.
	var wrongType *json.UnmarshalTypeError
	if err := decode(body, target); err != nil && !errors.As(err, &wrongType) {
		return nil
	}
	var found []map[string][]byte
	for _, one := range requests {
		var models [][]byte
		for _, tool := range one.Tools {
			if tool.Model != nil {
				models = append(models, tool.Model)
			}
		}
		var list []byte
		if models != nil {
			list = []byte("[" + string(bytes.Join(models, []byte(","))) + "]")
		}
		found = append(found, map[string][]byte{
			"model": one.Model, "kinds": one.Kinds, "tools.*.model": list,
			"params.name": one.Params.Name, "params.task.id": one.Params.Task.ID,
		})
	}
	return found
}

// firstValue decodes as the framework gin does: it ignores what follows the first value.
func firstValue(body []byte, target any) error {
	return json.NewDecoder(bytes.NewReader(body)).Decode(target)
}

func main() {
	lines, output := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		body, err := base64.StdEncoding.DecodeString(lines.Text())
		if err == nil {
			err = output.Encode([]any{fields(body, json.Unmarshal), fields(body, firstValue)})
		}
		if err != nil {
			panic(err)
		}
	}
}
