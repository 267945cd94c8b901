using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>Our own tagged fields are a protocol of their own, so one page must list them all.</summary>
public sealed partial class TaggedFieldTests
{
    [Fact]
    public void The_page_lists_the_tagged_fields_of_the_schemas()
    {
        var listed = File.ReadLines(Path.Combine(Repository.Root, "docs/internals/tagged-fields.md"))
            .Select(line => line.Split('|', StringSplitOptions.TrimEntries))
            .Where(cells => cells is [_, _, _, ['1', ..], ..])
            .Select(cells => string.Join(' ', cells[1..4]));
        var declared = Repository
            .Files.Where(file =>
                Repository.Relative(file).StartsWith("src/", StringComparison.Ordinal) && Path.GetExtension(file) == ".kmsg"
            )
            .SelectMany(FieldsOf);
        Assert.Equal(declared.Order(StringComparer.Ordinal), listed.Order(StringComparer.Ordinal));
    }

    private static IEnumerable<string> FieldsOf(string schema)
    {
        var message = Path.GetFileNameWithoutExtension(schema);
        foreach (var line in File.ReadLines(schema))
        {
            if (line.Split(' ')[0] is var part and ("request" or "response"))
                message = $"{Path.GetFileNameWithoutExtension(schema)} {part}";
            if (OwnField().Match(line) is { Success: true } field)
                yield return $"{message} {field.Groups["name"]} {field.Groups["tag"]}";
        }
    }

    [GeneratedRegex(@"^ *(?<name>\w+):.* tag (?<tag>\d{5,})", RegexOptions.ExplicitCapture)]
    private static partial Regex OwnField();
}
