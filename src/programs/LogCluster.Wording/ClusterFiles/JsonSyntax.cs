using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace LogCluster.Wording.ClusterFiles;

/// <summary>Reads JSON with comments and trailing commas, and writes indented JSON.</summary>
internal sealed class JsonSyntax
{
    private static readonly JsonReaderOptions ReaderOptions = new()
    {
        AllowTrailingCommas = true,
        CommentHandling = JsonCommentHandling.Skip,
        MaxDepth = FileNode.DepthMax,
    };

    private static readonly JsonSerializerOptions WriterOptions = new()
    {
        WriteIndented = true,
        NewLine = "\n",
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private readonly byte[] _bytes;
    private int _countedBytes;
    private long _line = 1;

    private JsonSyntax(string text) => _bytes = Encoding.UTF8.GetBytes(text);

    public static FileNode Read(string text, string file)
    {
        var syntax = new JsonSyntax(text);
        var reader = new Utf8JsonReader(syntax._bytes, ReaderOptions);
        try
        {
            reader.Read();
            var root = syntax.ReadValue(ref reader);
            // This throws if anything follows.
            reader.Read();
            return root;
        }
        catch (JsonException e)
        {
            throw new FilePlace(file, e.LineNumber + 1 ?? 1).Error(e.Message.Split(" LineNumber:")[0]);
        }
        catch (InvalidOperationException e)
        {
            // A string has an unpaired surrogate.
            throw new FilePlace(file, syntax._line).Error(e.Message);
        }
    }

    public static string Write(JsonNode root) => $"{root.ToJsonString(WriterOptions)}\n";

    private FileNode ReadValue(ref Utf8JsonReader reader)
    {
        _line += _bytes.AsSpan(_countedBytes..(int)reader.TokenStartIndex).Count((byte)'\n');
        _countedBytes = (int)reader.TokenStartIndex;
        switch (reader.TokenType)
        {
            case JsonTokenType.StartArray:
                var sequence = new FileNode.Sequence(_line, []);
                while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
                    sequence.Items.Add(ReadValue(ref reader));
                return sequence;
            case JsonTokenType.StartObject:
                var mapping = new FileNode.Mapping(_line, []);
                while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
                {
                    var name = (FileNode.Scalar)ReadValue(ref reader);
                    reader.Read();
                    mapping.Fields.Add((name, ReadValue(ref reader)));
                }

                return mapping;
            case JsonTokenType.String or JsonTokenType.PropertyName:
                return new FileNode.Scalar(_line, reader.GetString()!, IsQuoted: true);
            case JsonTokenType.Null:
                return new FileNode.Null(_line);
            default:
                return new FileNode.Scalar(_line, Encoding.UTF8.GetString(reader.ValueSpan), IsQuoted: false);
        }
    }
}
