// Passes on the pairs of schema-pairs.py. For a compatible one it writes values with one schema, and reads them with the other.
const { Type } = require("avsc");

for (const line of require("node:fs").readFileSync(0, "utf8").trim().split("\n")) {
  const pair = JSON.parse(line);
  if (pair.reads) {
    const [writer, reader] = [pair.writer, pair.reader].map((text) => Type.forSchema(JSON.parse(text), { wrapUnions: true }));
    const resolver = reader.createResolver(writer);
    for (let count = 0; count < 3; count++) {
      const data = writer.toBuffer(writer.random());
      reader.fromBuffer(data, resolver);
      pair.data = data.toString("base64");
    }
  }
  console.log(JSON.stringify(pair));
}
