// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { WiredHosts } from "./wired_hosts.ts";

/** Sends each line of its input, and prints what it receives, with the sender. A server answers the last. */
const PROGRAM = `use Socket ":all"; $| = 1;
  ($kind, $own, $port, $host, $to) = @ARGV;
  sub at { $_[0] =~ /:/ ? pack_sockaddr_in6($_[1], inet_pton AF_INET6, $_[0]) : pack_sockaddr_in($_[1], inet_aton $_[0]) }
  socket $s, sockaddr_family(at $own, $port), $kind eq "tcp" ? SOCK_STREAM : SOCK_DGRAM, 0;
  bind $s, at $own, $port or die $!;
  $peer = at $host, $to if $host;
  if ($kind eq "tcp") { ($host ? connect $s, $peer : listen $s, 1) or die $! }
  print "ready\\n";
  if ($kind eq "tcp" && !$host) { $peer = accept $accepted, $s; $s = $accepted }
  for (1 .. 1000) {
    $bits = ""; vec($bits, $_, 1) = 1 for 0, fileno $s;
    select $bits, undef, undef, undef;
    if (vec $bits, 0, 1) { sysread STDIN, $line, 99; send $s, $line, 0, $peer; print "sent $line"; next }
    $from = recv($s, $line, 99, 0) || $peer;
    $peer = $from unless $host;
    print "from ", (getnameinfo $from, NI_NUMERICHOST | NI_NUMERICSERV)[1], " $line";
  }`;

/** A socket in a namespace that stays open, and sends only when it is told to. */
export class OpenSocket {
  static #count = 0;
  readonly #file = `/run/socket${OpenSocket.#count++}`;

  private constructor(private readonly hosts: WiredHosts, private readonly line: string) {}

  /** @param line "NAMESPACE tcp|udp ADDRESS PORT", and for a client the server's address and port */
  static async open(hosts: WiredHosts, line: string): Promise<OpenSocket> {
    const socket = new OpenSocket(hosts, line);
    const [namespace = "", ...words] = line.split(" ");
    const file = socket.#file;
    await hosts.in(
      namespace,
      `mkfifo ${file}.in; exec 3<>${file}.in; perl -e '${PROGRAM}' ${words.join(" ")} <&3 >${file} 2>&1 &
      ${awaiting(file, "ready", 300)}; grep ready ${file} || { cat ${file} >&2; exit 1; }`,
    );
    return socket;
  }

  /** Sends one message, which must arrive. Returns the source address that the receiver sees. */
  async reaches(receiver: OpenSocket): Promise<string> {
    const source = await this.#send(receiver, 150);
    assert.ok(source, `${this.line} does not reach ${receiver.line}`);
    return source;
  }

  async misses(receiver: OpenSocket): Promise<void> {
    assert.equal(await this.#send(receiver, 4), undefined, `${this.line} reaches ${receiver.line}`);
  }

  /** Sends one message, wherever it ends up. */
  async speak(): Promise<void> {
    await this.#send(this, 1);
  }

  async #send(receiver: OpenSocket, looks: number): Promise<string | undefined> {
    const word = `word${OpenSocket.#count++}x`;
    const heard = await this.hosts.sh(`echo ${word} >${this.#file}.in; ${awaiting(this.#file, word, 300)}
      ${awaiting(receiver.#file, word, looks)}; grep ${word} ${receiver.#file} || true`);
    return heard ? heard.split(" ")[1] ?? heard : undefined;
  }
}

function awaiting(file: string, word: string, looks: number): string {
  return `n=0; until grep -qs ${word} ${file} || [ $((n += 1)) -gt ${looks} ]; do sleep 0.1; done`;
}
