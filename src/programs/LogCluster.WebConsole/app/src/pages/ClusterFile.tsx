import { useState } from "react";
import { api, bodyOf, useOnce } from "../api";
import { base64OfBytes, visible } from "../bytes";
import { Differences } from "../parts/dialogs";
import { Field } from "../parts/inputs";
import { Failure, Loaded, Notice, Page } from "../parts/layout";

/** Base64 adds a third, and the console accepts requests of 2 MiB. */
const fileBytesMax = 1 << 20;

type Upload = { name: string; content: string };

export function ClusterFile() {
  const [upload, setUpload] = useState<Upload>();
  const [includesUnlisted, setIncludesUnlisted] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  async function download() {
    setError(null);
    const { yaml } = await bodyOf(api.GET("/api/cluster-file"));
    const href = URL.createObjectURL(new Blob([yaml], { type: "application/yaml" }));
    Object.assign(document.createElement("a"), { href, download: "cluster.yaml" }).click();
    URL.revokeObjectURL(href);
  }
  async function read(file: File | undefined) {
    setError(null);
    setUpload(undefined);
    if (!file) return;
    if (file.size > fileBytesMax) throw new Error(`${file.name} exceeds ${fileBytesMax >> 20} MiB. Compare it with logctl diff.`);
    setUpload({ name: file.name, content: base64OfBytes(new Uint8Array(await file.arrayBuffer())) });
  }
  return (
    <Page title="Cluster file" actions={<button onClick={() => download().catch(setError)}>Export as YAML</button>}>
      <Failure error={error} />
      <div className="stack">
        <Field
          label="File to compare"
          type="file"
          accept=".yaml,.yml,.json"
          hint="The comparison changes nothing. To apply the file, use logctl apply."
          onChange={(event) => read(event.target.files?.[0]).catch(setError)}
        />
        <label className="check">
          <input type="checkbox" checked={includesUnlisted} onChange={(event) => setIncludesUnlisted(event.target.checked)} />
          Include resources that the file does not list
        </label>
        {upload && <Drift {...upload} includesUnlisted={includesUnlisted} />}
      </div>
    </Page>
  );
}

function Drift(body: Upload & { includesUnlisted: boolean }) {
  const query = useOnce(["drift", body], (signal) => api.POST("/api/cluster-file/preview", { body, signal }));
  return (
    <Loaded query={query}>
      {({ changes, warnings }) => (
        <>
          {changes?.length ? <Differences rows={changes} /> : <Notice tone="good">The cluster matches the file.</Notice>}
          {warnings.length > 0 && (
            <Notice tone="warn">
              {[...new Set(warnings)].map((text) => (
                <p key={text}>{visible(text)}</p>
              ))}
            </Notice>
          )}
        </>
      )}
    </Loaded>
  );
}
