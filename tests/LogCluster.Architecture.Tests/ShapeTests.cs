using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

/// <summary>The limits for types and lines. A type that meets one has more than one idea: give the second a type of its own.</summary>
public sealed partial class ShapeTests
{
    private const int TypeLinesMax = 600;
    private const int ColumnsMax = 140;

    private static readonly List<(string File, string Name, string Code)> Types =
    [
        .. from file in FilesOf(".cs")
        from type in TopLevelType().Matches(File.ReadAllText(file))
        select (Repository.Relative(file), type.Groups["name"].Value, type.Value),
    ];

    [Fact]
    public void No_type_is_too_long() =>
        Assert.Empty(Types.Where(type => type.Code.AsSpan().Count('\n') >= TypeLinesMax).Select(type => type.Name));

    [Fact]
    public void Only_generators_add_parts_to_a_type()
    {
        var parts = Types
            .Where(type => type.Code.Split('\n')[0].Contains(" partial "))
            .CountBy(type => (Project: type.File.Split('/')[1], type.Name));
        Assert.Empty(parts.Where(type => type.Value > 1).Select(type => type.Key));
    }

    [Fact]
    public void Settings_hold_no_delegates()
    {
        var settings = Types
            .Where(type => type.File.StartsWith("src/", StringComparison.Ordinal) && SettingsName().IsMatch(type.Name))
            .ToList();
        Assert.Contains(settings, type => type.Name == "TransactionSettings");
        Assert.Empty(settings.Where(type => DelegateProperty().IsMatch(type.Code)).Select(type => type.Name));
    }

    /// <summary>The formatter breaks neither comments nor strings. A line of JSON in a test's data cannot be broken.</summary>
    [Fact]
    public void Code_fits_the_width() => Assert.Empty(WideLines(".cs", unbreakable: "{\""));

    /// <summary>Markdown cannot break the row of a table.</summary>
    [Fact]
    public void Documents_fit_the_width() => Assert.Empty(WideLines(".md", unbreakable: "|"));

    private static IEnumerable<string> FilesOf(string extension) => Repository.Files.Where(file => Path.GetExtension(file) == extension);

    private static IEnumerable<string> WideLines(string extension, string unbreakable) =>
        from file in FilesOf(extension)
        from line in File.ReadLines(file).Index()
        where line.Item.Length > ColumnsMax && !line.Item.TrimStart().StartsWith(unbreakable, StringComparison.Ordinal)
        select $"{Path.GetFileName(file)}:{line.Index + 1}";

    /// <summary>From its declaration to the next line that begins with a closing brace, a comment or another declaration.</summary>
    [GeneratedRegex(@"^(?:[a-z]+ )*(?:class|struct|interface|record) (?<name>[A-Z]\w*).*\n(?:[ {)#].*\n|\n)*", RegexOptions.Multiline)]
    private static partial Regex TopLevelType();

    [GeneratedRegex("(Settings|Options|Config|Defaults|Policy|Limits)$", RegexOptions.ExplicitCapture)]
    private static partial Regex SettingsName();

    [GeneratedRegex(@"\b(Func|Action|Predicate)\b.* \{ get;", RegexOptions.ExplicitCapture)]
    private static partial Regex DelegateProperty();
}
