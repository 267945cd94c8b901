using System.Text.RegularExpressions;

namespace LogCluster.Architecture.Tests;

public sealed partial class SettingsTests
{
    /// <summary>The compiler checks the name and the type of a property. A mistyped key would fail only when the code runs.</summary>
    [Fact]
    public void Settings_are_read_through_typed_properties()
    {
        var reads = Repository
            .Code("src")
            .SelectMany(file => ReadByKey().Matches(File.ReadAllText(file)), (file, read) => $"{Repository.Relative(file)}: {read.Value}")
            .ToList();
        Assert.True(reads.Count == 0, $"Use the property of the setting:\n{string.Join('\n', reads)}");
    }

    [GeneratedRegex(@"\.(Text|Flag|Int|Long|Double|List|Required)\(\s*""[a-z0-9]+(\.[a-z0-9]+)+""\s*\)", RegexOptions.ExplicitCapture)]
    private static partial Regex ReadByKey();
}
