// Services and clients whose streams stall or are slow. http2/stalls.py runs them.
//
//	stalls serve          prints the ports of a gRPC service and of an HTTP service
//	stalls relay ADDRESS  prints a port whose connections get the answers of ADDRESS slowly
//	stalls CASE ADDRESS   runs a client, and fails unless each of its requests succeeds
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	method = "/inference.GRPCInferenceService/ModelStreamInfer"
	piece  = 250_000
)

var zeros = make([]byte, 10<<20)

type rawCodec struct{}

func (rawCodec) Marshal(value any) ([]byte, error) { return value.([]byte), nil }
func (rawCodec) Name() string                      { return "proto" }
func (rawCodec) Unmarshal(data []byte, value any) error {
	*value.(*[]byte) = data[:min(len(data), 20)]
	return nil
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func together(count int, work func(int)) {
	var group sync.WaitGroup
	for number := range count {
		group.Go(func() { work(number) })
	}
	group.Wait()
}

// order is a message for the model "m". Its ID is the number of pieces that the answer has.
func order(pieces int) []byte { return fmt.Appendf(nil, "\x0a\x01m\x1a\x03%03d", pieces) }

func serve() {
	workers := make(chan bool, 4)
	server := grpc.NewServer(grpc.ForceServerCodec(rawCodec{}),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			var message []byte
			check(stream.RecvMsg(&message))
			pieces := must(strconv.Atoi(string(message[5:8])))
			if pieces == 0 { // an upload, which has to wait for a worker
				workers <- true
				for stream.RecvMsg(&message) == nil {
					time.Sleep(12 * time.Millisecond)
				}
				<-workers
			}
			for range pieces {
				stream.SendMsg(zeros[:piece])
			}
			return nil
		}))
	readers := make(chan bool, 2)
	web := http.Server{Protocols: new(http.Protocols)}
	// By default, requests that wait would use up the window of a direct connection.
	web.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerConnection: 4<<20 - 1, MaxReceiveBufferPerStream: 128 << 10}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetUnencryptedHTTP2(true)
	web.Handler = http.HandlerFunc(func(answer http.ResponseWriter, request *http.Request) {
		if request.Method == "POST" {
			readers <- true
			time.Sleep(100 * time.Millisecond)
			io.Copy(io.Discard, request.Body)
			<-readers
		}
		answer.Header().Set("x-padding", fmt.Sprint(time.Now().UnixNano())+strings.Repeat("a", 3000))
		answer.Write(zeros[:must(strconv.Atoi(request.Header.Get("x-size")))])
	})
	calls, requests := must(net.Listen("tcp", "127.0.0.1:0")), must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println(calls.Addr().(*net.TCPAddr).Port, requests.Addr().(*net.TCPAddr).Port)
	go server.Serve(calls)
	go web.Serve(requests)
	io.Copy(io.Discard, os.Stdin)
}

// slowLink reads 10 MB each second.
type slowLink struct {
	net.Conn
	due time.Time
}

func (link *slowLink) Read(room []byte) (int, error) {
	if time.Since(link.due) > 20*time.Millisecond {
		link.due = time.Now()
	}
	time.Sleep(time.Until(link.due))
	size, err := link.Conn.Read(room)
	link.due = link.due.Add(time.Duration(size) * 100 * time.Nanosecond)
	return size, err
}

func dial(address string, isSlow bool) (net.Conn, error) {
	link, err := net.Dial("tcp", address)
	if isSlow {
		link = &slowLink{Conn: link}
	}
	return link, err
}

func relay(address string) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println(listener.Addr().(*net.TCPAddr).Port)
	go func() {
		for {
			client, server := must(listener.Accept()), must(dial(address, true))
			go io.Copy(client, server)
			go io.Copy(server, client)
		}
	}()
	io.Copy(io.Discard, os.Stdin)
}

func channel(address string, isSlow bool) *grpc.ClientConn {
	return must(grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(rawCodec{})),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return dial(address, isSlow) })))
}

// call sends some pieces, and returns the function that reads the answer.
func call(channel *grpc.ClientConn, sent, wanted int) func() {
	shape := grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream := must(channel.NewStream(context.Background(), &shape, method))
	check(stream.SendMsg(order(wanted)))
	for range sent {
		stream.SendMsg(append(append(order(0), 0x3a, 0x90, 0xa1, 0x0f), zeros[:piece]...))
	}
	stream.CloseSend()
	return func() {
		var message []byte
		for range wanted {
			check(stream.RecvMsg(&message))
		}
		if err := stream.RecvMsg(&message); err != io.EOF {
			panic(fmt.Sprint("the call has ended with ", err))
		}
	}
}

// fetch keeps some requests open on one connection, and repeats each of them.
func fetch(address string, isSlow bool, open, repeats, sent, wanted int) {
	transport := http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true)
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return dial(address, isSlow) }
	verb, path := "GET", "/v2"
	if sent > 0 {
		verb, path = "POST", "/v2/models/m/infer"
	}
	together(open, func(int) {
		for range repeats {
			request := must(http.NewRequest(verb, "http://"+address+path, bytes.NewReader(zeros[:sent])))
			request.Header.Set("x-size", strconv.Itoa(wanted))
			answer := must(transport.RoundTrip(request))
			if size := must(io.Copy(io.Discard, answer.Body)); answer.StatusCode != 200 || size != int64(wanted) {
				panic(fmt.Sprint(answer.Status, " with ", size, " bytes"))
			}
		}
	})
}

func main() {
	switch address := os.Args[len(os.Args)-1]; os.Args[1] {
	case "serve":
		serve()
	case "relay":
		relay(address)
	case "grpc-uploads":
		shared := channel(address, false)
		together(40, func(int) { call(shared, 16, 0)() })
	case "grpc-unread":
		shared := channel(address, false)
		var answers []func()
		for range 48 {
			answers = append(answers, call(shared, 0, 80))
		}
		time.Sleep(2 * time.Second) // these streams stall meanwhile
		call(shared, 0, 1)()
		for _, read := range answers {
			read()
		}
	case "grpc-slow-links":
		together(4, func(int) {
			shared := channel(address, true)
			together(100, func(int) { call(shared, 0, 4)() })
		})
	case "http-uploads":
		fetch(address, false, 30, 1, 10<<20, 2)
	case "http-slow-link":
		fetch(address, true, 99, 6, 0, 100_000)
	case "http-slow-links":
		together(4, func(int) { fetch(address, true, 100, 1, 0, 1_000_000) })
	}
}
