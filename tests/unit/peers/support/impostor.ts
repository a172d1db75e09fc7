// SPDX-License-Identifier: GPL-2.0-or-later
import {
  createCipheriv,
  createHash,
  createHmac,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  randomBytes,
} from "node:crypto";
import { pemBlocks } from "../../../../lib/pki/pem.ts";

const NOTHING = Buffer.alloc(0);
const ZEROS = Buffer.alloc(32);
/** The beginning of a key share of X25519: the group, and the length of the key. */
const X25519 = hex("001d 0020");
const HANDSHAKE = 22, DATA = 23;

/**
 * All that a server of TLS 1.3 (RFC 8446) sends that has certificates, but no key: its signature is nonsense.
 * No library would serve like that.
 * @param hello the first record of the client
 * @param chain PEM
 * @param text what follows the handshake, without waiting for the client
 */
export function impostorsAnswer(hello: Buffer, chain: string, text: string): Buffer {
  const { publicKey, privateKey } = generateKeyPairSync("x25519");
  const x = hello.subarray(hello.lastIndexOf(X25519) + X25519.length).toString("base64url", 0, 32);
  const theirs = createPublicKey({ key: { kty: "OKP", crv: "X25519", x }, format: "jwk" });
  const ours = publicKey.export({ format: "der", type: "spki" }).subarray(-32);
  const session = hello.subarray(43, 44 + hello.readUInt8(43));

  const transcript = [hello.subarray(5)];
  const hash = () => sha256(Buffer.concat(transcript));
  const message = (type: number, ...parts: Buffer[]) => {
    const whole = Buffer.concat([Buffer.from([type]), sized(3, ...parts)]);
    transcript.push(whole);
    return whole;
  };
  const extensions = sized(2, hex("002b 0002 0304 0033"), sized(2, X25519, ours));
  const greeting = message(2, hex("0303"), randomBytes(32), session, hex("1301 00"), extensions);
  const secret = nextSecret(hmac(ZEROS, ZEROS), diffieHellman({ privateKey, publicKey: theirs }));
  const traffic = expand(secret, "s hs traffic", hash());
  const entries = pemBlocks(chain).map((pem) => Buffer.from(pem.replace(/-----.*-----/g, ""), "base64"));
  const proof = Buffer.concat([
    message(8, sized(2)),
    message(11, sized(1), sized(3, ...entries.flatMap((der) => [sized(3, der), sized(2)]))),
    message(15, hex("0403"), sized(2, randomBytes(70))),
    message(20, hmac(expand(traffic, "finished"), hash())),
  ]);
  return Buffer.concat([
    hex("16 0303"),
    sized(2, greeting),
    sealed(traffic, HANDSHAKE, proof),
    sealed(expand(nextSecret(secret, ZEROS), "s ap traffic", hash()), DATA, Buffer.from(text)),
  ]);
}

/** The first record that is encrypted with a secret (§5.2). */
function sealed(secret: Buffer, type: number, content: Buffer): Buffer {
  const head = hex("17 0303 0000");
  head.writeUInt16BE(content.length + 17, 3);
  const key = expand(secret, "key", NOTHING, 16), iv = expand(secret, "iv", NOTHING, 12);
  const cipher = createCipheriv("aes-128-gcm", key, iv);
  cipher.setAAD(head);
  const body = cipher.update(Buffer.concat([content, Buffer.from([type])]));
  return Buffer.concat([head, body, cipher.final(), cipher.getAuthTag()]);
}

/** A step of the key schedule (§7.1). */
function nextSecret(secret: Buffer, input: Buffer): Buffer {
  return hmac(expand(secret, "derived", sha256(NOTHING)), input);
}

function expand(secret: Buffer, label: string, context: Buffer = NOTHING, length = 32): Buffer {
  const info = [Buffer.from([0, length]), sized(1, Buffer.from(`tls13 ${label}`)), sized(1, context)];
  return hmac(secret, Buffer.concat([...info, hex("01")])).subarray(0, length);
}

/** The parts behind their length, which has this many bytes. */
function sized(bytes: number, ...parts: Buffer[]): Buffer {
  const whole = Buffer.concat([Buffer.alloc(bytes), ...parts]);
  whole.writeUIntBE(whole.length - bytes, 0, bytes);
  return whole;
}

function hmac(key: Buffer, data: Buffer): Buffer {
  return createHmac("sha256", key).update(data).digest();
}

function sha256(data: Buffer): Buffer {
  return createHash("sha256").update(data).digest();
}

function hex(digits: string): Buffer {
  return Buffer.from(digits.replaceAll(" ", ""), "hex");
}
