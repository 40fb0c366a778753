"""Serves the current folder on loopback, and prints the port: server.py SCHEME CERTIFICATE KEY."""
import http.server, os, socket, socketserver, ssl, sys

scheme, *identity = sys.argv[1:]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(*identity)


def listen():
    listener = socket.create_server(("127.0.0.1", 0))
    return listener if scheme == "ftp" else context.wrap_socket(listener, server_side=True)


class Ftp(socketserver.StreamRequestHandler):
    def say(self, line):
        self.wfile.write(f"{line}\r\n".encode())

    def handle(self):
        self.say("220 ready")
        for line in self.rfile:
            command, _, value = line.decode().strip().partition(" ")
            if command == "USER":
                user = value
                self.say("331 password")
            elif command == "PASS":
                self.say("230 welcome" if user == "anonymous" or (user, value) == ("user", 'p@ss"word') else "530 no")
            elif command == "EPSV":
                with listen() as listener:
                    self.say(f"229 passive (|||{listener.getsockname()[1]}|)")
                    data, _ = listener.accept()
            elif command == "RETR" and os.path.isfile(value):
                self.say("150 sending")
                with data, open(value, "rb") as file:
                    data.sendall(file.read())
                    if scheme == "ftps":
                        data.unwrap().close()
                self.say("226 sent")
            else:
                self.say("200 ok" if command in ["TYPE", "PBSZ", "PROT"] else "502 no")


handler = http.server.SimpleHTTPRequestHandler if scheme == "https" else Ftp
server = socketserver.ThreadingTCPServer(None, handler, bind_and_activate=False)
server.socket = listen()
print(server.socket.getsockname()[1], flush=True)
server.serve_forever()
