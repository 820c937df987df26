package detached

import (
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Each kind of process has its own protocol. A process of an older version may be at the other end, so these functions
// add nothing to a message.

// Send writes one message, with any number of descriptors. data must not be empty.
func Send(conn *net.UnixConn, data []byte, fds ...int) error {
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	_, _, err := conn.WriteMsgUnix(data, rights, nil)
	return err
}

// Receive reads one message into data, and returns its length and a file for each name. The caller closes the files.
// There are none if the message has another number of descriptors.
func Receive(conn *net.UnixConn, data []byte, names ...string) (n int, files []*os.File, err error) {
	const descriptorSize = 4
	rights := make([]byte, unix.CmsgSpace((len(names)+1)*descriptorSize)) // with room to notice one too many
	n, rightsLen, _, _, err := conn.ReadMsgUnix(data, rights)
	if err != nil {
		return 0, nil, err
	}
	fds := descriptorsIn(rights[:rightsLen])
	if len(fds) != len(names) {
		for _, fd := range fds {
			unix.Close(fd)
		}
		return n, nil, nil
	}
	for i, fd := range fds {
		files = append(files, os.NewFile(uintptr(fd), names[i]))
	}
	return n, files, nil
}

// descriptorsIn returns the descriptors that control messages pass.
func descriptorsIn(control []byte) (fds []int) {
	messages, _ := unix.ParseSocketControlMessage(control) // the kernel has written them
	for _, message := range messages {
		if passed, err := unix.ParseUnixRights(&message); err == nil {
			fds = append(fds, passed...)
		}
	}
	return fds
}
