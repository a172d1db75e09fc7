// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../../lib/model/error.ts";
import { must, run } from "../command.ts";

/** The maintainer's OpenPGP key, in a keyring of its own. Disposing removes that. */
export class SigningKey implements AsyncDisposable {
  readonly #home: string;
  readonly #removal: AsyncDisposable;
  readonly fingerprint: string;
  readonly userId: string;

  private constructor(home: string, removal: AsyncDisposable, fingerprint: string, userId: string) {
    this.#home = home;
    this.#removal = removal;
    this.fingerprint = fingerprint;
    this.userId = userId;
  }

  /** @throws Error unless the file has exactly one secret key, and that can sign */
  static async open(file: string, passphraseFile?: string): Promise<SigningKey> {
    await using made = new AsyncDisposableStack();
    const home = await Deno.makeTempDir({ prefix: "virtxd-key-" });
    // An interrupted script exits without disposing. gpg-agent ends when its directory is gone.
    const remove = (): void => Deno.removeSync(home, { recursive: true });
    addEventListener("unload", remove);
    made.defer(async () => {
      await run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"]);
      removeEventListener("unload", remove);
      remove();
    });
    try {
      // In a file, so that they also reach the gpg that rpmsign runs.
      const settings = ["batch", "quiet", "pinentry-mode loopback", "digest-algo SHA256"];
      await Deno.writeTextFile(
        `${home}/gpg.conf`,
        [...settings, `passphrase-file ${home}/passphrase\n`].join("\n"),
      );
      const passphrase = passphraseFile === undefined ? "" : await Deno.readTextFile(passphraseFile);
      await Deno.writeTextFile(`${home}/passphrase`, passphrase);
      await gpg(home, ["--import", file]);
      const { fingerprint, userId } = onlyKeyIn(await gpg(home, ["--with-colons", "--list-secret-keys"]));
      await gpg(home, ["--armor", "--detach-sign", "--output=-", `${home}/gpg.conf`]).catch((error) => {
        const hint = passphraseFile === undefined ? "\nIf it has a passphrase, add --passphrase-file" : "";
        throw new Error(errorMessage(error) + hint);
      });
      return new SigningKey(home, made.move(), fingerprint, userId);
    } catch (cause) {
      throw new Error(`Cannot sign with the key in ${file}: ${errorMessage(cause)}`, { cause });
    }
  }

  /** The public key, in ASCII armor. */
  async exportPublic(): Promise<string> {
    return await gpg(this.#home, ["--armor", "--export", this.fingerprint]);
  }

  /** Writes a detached signature to `FILE.asc`. */
  async signDetached(file: string): Promise<void> {
    await gpg(this.#home, ["--yes", "--armor", "--detach-sign", `--output=${file}.asc`, file]);
  }

  /** Writes a text file with its signature to `output`. */
  async signInline(file: string, output: string): Promise<void> {
    await gpg(this.#home, ["--yes", "--clearsign", `--output=${output}`, file]);
  }

  /** Adds a signature to the package's header. */
  async signRpm(file: string): Promise<void> {
    const program = (await must(["sh", "-c", "command -v gpg"])).trim(); // Debian's rpm would run gpg2
    const macros = { __gpg: program, _gpg_path: this.#home, _gpg_name: this.fingerprint };
    const defined = Object.entries(macros).map(([name, value]) => `--define=${name} ${value}`);
    await must(["rpmsign", "--addsign", ...defined, file], { timeoutMs: 600_000 });
  }

  /** Whether `FILE.asc` is this key's signature of the file. */
  async hasSigned(file: string): Promise<boolean> {
    return (await run(["gpg", "--homedir", this.#home, "--verify", `${file}.asc`, file])).code === 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#removal[Symbol.asyncDispose]();
  }
}

async function gpg(home: string, args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(["gpg", "--homedir", home, ...args], { env: { LC_ALL: "C" } });
  if (code !== 0) throw new Error(stderr.trim());
  return stdout;
}

/** Reads a listing in the format of GnuPG's doc/DETAILS. The primary key and user ID come first. */
function onlyKeyIn(listing: string): { readonly fingerprint: string; readonly userId: string } {
  const records = listing.split("\n").map((line) => line.split(":"));
  const count = records.filter(([type]) => type === "sec").length;
  if (count !== 1) throw new Error(`it must hold one secret key, and has ${count}`);
  const valueOf = (wanted: string): string => records.find(([type]) => type === wanted)?.[9] ?? "";
  const userId = valueOf("uid").replace(
    /\\x(\w\w)/g,
    (_, hex: string) => String.fromCharCode(parseInt(hex, 16)),
  );
  return { fingerprint: valueOf("fpr"), userId };
}
