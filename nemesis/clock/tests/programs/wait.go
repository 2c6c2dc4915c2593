// Waits for 500 s in each of two ways, and prints the elapsed seconds and the wall time.
package main

import (
	"fmt"
	"os"
	"time"
)

func main() {
	start := time.Now()
	time.Sleep(500 * time.Second)
	reader, writer, _ := os.Pipe()
	defer writer.Close()
	reader.SetReadDeadline(time.Now().Add(500 * time.Second))
	reader.Read(make([]byte, 1))
	fmt.Println(int(time.Since(start).Seconds()), time.Now().Unix())
}
