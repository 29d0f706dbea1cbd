// Go's net/http and go-openai. conversation.py describes the lines that this program reads and prints.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	openai "github.com/sashabaranov/go-openai"
)

func say(fields ...string) {
	for index, field := range fields {
		fields[index] = strings.Join(strings.Fields(field), " ")
	}
	fmt.Println(strings.Join(fields, "\t"))
}

func plain(url, step string) {
	path := "/v1/chat/completions"
	if step == "forbidden" {
		path = "/sleep"
	}
	body := fmt.Sprintf(`{"model": "m", "user": %q, "stream": %t}`, step, step != "call")
	response, err := http.Post(url+path, "application/json", strings.NewReader(body))
	if err != nil {
		say("error", fmt.Sprintf("%T", err), err.Error())
		return
	}
	defer response.Body.Close()
	received, lines := "", bufio.NewScanner(response.Body)
	for lines.Scan() {
		received += lines.Text() + "\n"
		say("piece")
	}
	switch {
	case lines.Err() != nil:
		say("error", lines.Err().Error(), received)
	case response.StatusCode != http.StatusOK:
		say("error", fmt.Sprint("status ", response.StatusCode), received)
	default:
		say("answer", received)
	}
}

func ask(client *openai.Client, step string) (string, error) {
	background := context.Background()
	request := openai.ChatCompletionRequest{
		Model: "m", Messages: []openai.ChatCompletionMessage{{Role: "user", Content: step}},
	}
	switch step {
	case "forbidden":
		_, err := client.DeleteFineTuneModel(background, "m")
		return "", err
	case "call":
		response, err := client.CreateChatCompletion(background, request)
		if err != nil {
			return "", err
		}
		return response.Choices[0].Message.Content, nil
	}
	stream, err := client.CreateChatCompletionStream(background, request)
	if err != nil {
		return "", err
	}
	defer stream.Close()
	for text := ""; ; {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return text, nil
		} else if err != nil {
			return "", err
		}
		text += chunk.Choices[0].Delta.Content
		say("piece")
	}
}

func sdk(client *openai.Client, step string) {
	var own *openai.APIError
	switch text, err := ask(client, step); {
	case errors.As(err, &own):
		say("error", "APIError", own.Message)
	case err != nil:
		say("error", fmt.Sprintf("%T", err), err.Error())
	default:
		say("answer", text)
	}
}

func main() {
	url, isPlain := os.Args[1], os.Args[2] == "plain"
	config := openai.DefaultConfig("none")
	config.BaseURL = url + "/v1"
	client := openai.NewClientWithConfig(config)
	if build, _ := debug.ReadBuildInfo(); isPlain {
		say("version", strings.TrimPrefix(runtime.Version(), "go"))
	} else {
		say("version", strings.TrimPrefix(build.Deps[0].Version, "v"))
	}
	for steps := bufio.NewScanner(os.Stdin); steps.Scan(); {
		if isPlain {
			plain(url, steps.Text())
		} else {
			sdk(client, steps.Text())
		}
	}
}
