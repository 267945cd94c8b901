using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using DiffPlex.DiffBuilder;
using DiffPlex.DiffBuilder.Model;
using LogCluster.SchemaFormats;
using LogCluster.SchemaFormats.Common;

namespace LogCluster.Wording;

/// <summary>Shows schemas, and the differences between two.</summary>
public static class SchemaText
{
    /// <summary>The maximum number of lines to compare, because the search for common lines takes quadratic time.</summary>
    private const int ComparedLinesMax = 10_000;

    /// <summary>The longest schema that is indented. Deep indentation would make a longer text huge.</summary>
    private const int IndentedLengthMax = 200_000;

    public static string Indented(SchemaSource source)
    {
        if (source.Format == SchemaSource.ProtobufFormat || source.Text.Length > IndentedLengthMax)
            return source.Text.TrimEnd();
        try
        {
            using var text = new MemoryStream();
            using (
                var json = new Utf8JsonWriter(
                    text,
                    new()
                    {
                        Indented = true,
                        NewLine = "\n",
                        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
                    }
                )
            )
                JsonForms.ParseSchema(source.Text).WriteTo(json);
            return Encoding.UTF8.GetString(text.ToArray());
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            return source.Text;
        }
    }

    /// <summary>Returns a line diff of two schemas, with a plus, minus or space before each line. References count as lines.</summary>
    public static List<string> Difference(SchemaSource before, SchemaSource after)
    {
        var (old, next) = (WithReferences(before), WithReferences(after));
        if (old.AsSpan().Count('\n') + next.AsSpan().Count('\n') > ComparedLinesMax)
            return [.. old.Split('\n').Select(line => $"- {line}"), .. next.Split('\n').Select(line => $"+ {line}")];
        return InlineDiffBuilder
            .Diff(old, next, ignoreWhiteSpace: false)
            .Lines.ConvertAll(line =>
                line.Type switch
                {
                    ChangeType.Inserted => "+ ",
                    ChangeType.Deleted => "- ",
                    _ => "  ",
                } + line.Text
            );
    }

    private static string WithReferences(SchemaSource source) =>
        string.Concat(source.References.Select(one => $"// {one.Name} is {one}\n")) + Indented(source);
}
