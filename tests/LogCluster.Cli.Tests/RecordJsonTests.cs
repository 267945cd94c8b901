using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using LogCluster.Admin.Logs;
using LogCluster.Records;
using LogCluster.Wording;

namespace LogCluster.Cli.Tests;

public sealed class RecordJsonTests
{
    [Theory]
    [InlineData("\"\\/<>&'`+ aZ~")]
    [InlineData("\"\\\t\n\u007fé€a")]
    public void Text_is_escaped_exactly_as_the_JSON_library_does(string alphabet)
    {
        var (random, encoder) = (new Random(1), JavaScriptEncoder.UnsafeRelaxedJsonEscaping);
        foreach (var length in Enumerable.Range(0, 200).Concat([16_384, 16_385]))
        {
            var text = random.GetString(alphabet, length);
            var record = new ConsumedRecord(new("t", 0), 0, 0, 0, TimestampType.CreateTime, null, Encoding.UTF8.GetBytes(text), []);
            var output = new ArrayBufferWriter<byte>();
            using (var json = new Utf8JsonWriter(output, new() { Encoder = encoder }))
                RecordJson.Write(json, new(record), BytesInJson.TextIfPossible);

            var expected = $$"""
                "key":null,"value":"{{JsonEncodedText.Encode(text, encoder)}}","headers":[]}
                """;
            Assert.EndsWith(expected, Encoding.UTF8.GetString(output.WrittenSpan), StringComparison.Ordinal);
        }
    }
}
