// SPDX-License-Identifier: GPL-2.0-or-later
import type { FunctionComponent } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { cluster } from "../live/store.ts";
import { Note } from "./basics.tsx";

/** A component whose code is loaded when it is first shown. */
export function lazy<Props extends object>(
  load: (firstProps: Props) => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
  let Loaded: FunctionComponent<Props> | undefined;
  return (props) => {
    const [, setLoaded] = useState(false);
    const [hasFailed, setFailed] = useState(false);
    useLayoutEffect(() => {
      if (Loaded) return;
      load(props).then((component) => {
        Loaded ??= component; // a second one would replace the screen, with all that was typed into it
        setLoaded(true);
      }, () => setFailed(true));
    }, [cluster.epoch]);
    if (Loaded) return <Loaded {...props} />;
    return hasFailed
      ? (
        <Note tone="bad">
          This part cannot be loaded. The host is unreachable, or has another version now.{" "}
          <button type="button" class="link" onClick={() => location.reload()}>Reload the page</button>
        </Note>
      )
      : null;
  };
}

const loadedStyles = new Set<string>();

/** Loads a style sheet of the build, unless it is there. */
export async function loadStyles(name: string): Promise<void> {
  if (loadedStyles.has(name)) return;
  await new Promise((onload, onerror) => {
    const link = { rel: "stylesheet", href: `/ui/files/${name}`, onload, onerror };
    document.head.append(Object.assign(document.createElement("link"), link));
  });
  loadedStyles.add(name);
}
