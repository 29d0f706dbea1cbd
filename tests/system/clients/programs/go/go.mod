module client

go 1.21

require github.com/sashabaranov/go-openai v1.44.0
