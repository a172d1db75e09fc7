// SPDX-License-Identifier: GPL-2.0-or-later
/** Windows programs under the Wine of Debian 13. V8 does not start under that of Debian 12. */
import { type CommandOptions, type CommandOutput, must, run } from "../../../scripts/command.ts";
import { cached } from "../../../scripts/guest/image_cache.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { aptGetFrom } from "./debian_archive.ts";

const CACHE = `${ROOT}/.lab/cache/windows`;
const NODE_VERSION = "22.22.2";
const DOS_HEADER_BYTES = 64;
const SLOW = { timeoutMs: 600_000 };
const WINE = "/usr/lib/wine/wine64";
const SERVER = "/usr/lib/wine/wineserver64";
const ENTER =
  'for name in dev proc sys; do mount --rbind /$name "$0/$name"; done && mount --bind "$1" "$0/tmp" && ' +
  'shift && exec unshare --root="$0" --wd=/tmp "$@"';
/** Under Wine, Node cannot use a Unix pipe as a standard stream. */
const THROUGH_FILES =
  'cat >"$0in"; "$@" <"$0in" >"$0out" 2>"$0err"; code=$?; cat "$0out"; cat "$0err" >&2; exit $code';

/** A Windows with Node and npm. Its working directory, Z:\tmp, is a directory of this machine. */
export class Wine implements AsyncDisposable {
  private constructor(readonly root: string, readonly directory: string) {}

  static async start(directory: string): Promise<Wine> {
    await using starting = new AsyncDisposableStack();
    const wine = starting.use(new Wine(await wineRoot(), directory));
    await must(["cp", "--recursive", await windowsNode(), `${directory}/node`]);
    await Deno.mkdir(`${directory}/wine`);
    // Wine's services would inherit the pipes of the first command, and keep them open.
    for (const argv of [[SERVER, "--persistent=300"], [WINE, "wineboot"]]) {
      await must(wine.#inRoot(argv), { ...SLOW, discard: true });
    }
    starting.move();
    return wine;
  }

  /** The command of this machine that runs a Windows command. One at a time. */
  command(argv: readonly string[]): readonly string[] {
    return ["sh", "-c", THROUGH_FILES, `${this.directory}/std`, ...this.#inRoot([WINE, ...argv])];
  }

  async run(argv: readonly string[], options: CommandOptions = {}): Promise<CommandOutput> {
    return await run(this.command(argv), options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const flag of ["--kill", "--wait"]) await run(this.#inRoot([SERVER, flag]));
  }

  #inRoot(argv: readonly string[]): readonly string[] {
    return [
      ...[
        "env",
        "--unset=DENO_DIR",
        "--unset=TMPDIR",
        "--unset=NODE_EXTRA_CA_CERTS",
        "HOME=/tmp",
        "LC_ALL=C.UTF-8",
      ],
      ...["WINEPREFIX=/tmp/wine", `WINESERVER=${SERVER}`, "WINEPATH=Z:\\tmp\\node", "WINEDEBUG=-all"],
      "WINEDLLOVERRIDES=mscoree,mshtml=", // or it would download Mono and Gecko
      ...["unshare", "--mount", "sh", "-c", ENTER, this.root, this.directory, ...argv],
    ];
  }
}

/** The tarball of Deno's npm package for Windows. */
export function windowsDeno(): Promise<string> {
  return cached(CACHE, `deno-${Deno.version.deno}.tgz`, async (work) => {
    const name = await must(["npm", "pack", "--silent", `@deno/win32-x64@${Deno.version.deno}`], {
      ...SLOW,
      cwd: work,
    });
    return `${work}/${name.trim()}`;
  });
}

function windowsNode(): Promise<string> {
  return cached(CACHE, `node-${NODE_VERSION}`, async (work) => {
    const source = ["--channel=conda-forge", "--platform=win-64", `nodejs=${NODE_VERSION}`];
    await must(["micromamba", "create", "--yes", `--prefix=${work}/node`, ...source], SLOW);
    return `${work}/node`;
  });
}

/** Wine and its dependencies, unpacked. */
function wineRoot(): Promise<string> {
  return cached(CACHE, "wine-trixie", async (work) => {
    await using dir = await TempDir.create();
    await Deno.mkdir(dir.at("archives/partial"), { recursive: true });
    const download = ["install", "--yes", "--download-only", "--no-install-recommends"];
    await aptGetFrom("trixie", dir, [...download, "base-files", "libc-bin", "wine", "wine64"]);
    const root = `${work}/root`;
    for await (const { name } of Deno.readDir(dir.at("archives"))) {
      if (name.endsWith(".deb")) {
        await must(["dpkg-deb", "--extract", dir.at(`archives/${name}`), root], SLOW);
      }
    }
    await Deno.writeTextFile(`${root}/etc/passwd`, "root:x:0:0::/tmp:/bin/false\n");
    // Of all the packages' install scripts, only this step of libwine's is needed.
    const zlib = await Deno.readFile(`${root}/usr/x86_64-w64-mingw32/lib/zlib1.dll`);
    zlib.set(new TextEncoder().encode("Wine builtin DLL".padEnd(32, "\0")), DOS_HEADER_BYTES);
    await Deno.writeFile(`${root}/usr/lib/x86_64-linux-gnu/wine/x86_64-windows/zlib1.dll`, zlib);
    return root;
  });
}
