namespace LogCluster.Architecture.Tests;

/// <summary>Four consecutive runs of <c>make ci</c> include every entry of <c>tests/setup/rotated-tests</c>.</summary>
public sealed class RotatedTestTests
{
    private static readonly List<string[]> Entries =
    [
        .. File.ReadLines(Path.Combine(Repository.Root, "tests/setup/rotated-tests")).Select(line => line.Split(' ')),
    ];

    private static IEnumerable<string> Names => Entries.Select(entry => entry[^1]);

    [Fact]
    public void Every_entry_has_a_turn() => Assert.DoesNotContain(Entries, entry => entry is not ["0" or "1" or "2" or "3", _]);

    /// <summary>The filter matches substrings, so a test that two turns name would never run.</summary>
    [Fact]
    public void No_name_contains_another() =>
        Assert.DoesNotContain(Names, name => Names.Count(other => other.Contains(name, StringComparison.Ordinal)) > 1);

    /// <summary>A test that rotates its own cases would get the same ones in each of its turns.</summary>
    [Fact]
    public void Every_entry_names_a_test_that_does_not_rotate_its_cases()
    {
        var sources = Repository.Code("tests").Select(File.ReadAllText).ToList();
        Assert.All(Names.Where(name => !File.Exists(Path.Combine(Repository.Root, "tests/console", name))), name =>
        {
            var parts = name.Split('.');
            var place = Array.FindLastIndex(parts, part => part.EndsWith("Tests", StringComparison.Ordinal));
            string[] declarations = [$"namespace {string.Join('.', parts[..place])};", $"class {parts[place]}", .. parts[(place + 1)..]];
            var source = Assert.Single(sources, text => declarations.All(part => text.Contains(part, StringComparison.Ordinal)));
            Assert.DoesNotMatch(@"Rotation\.Select|BugHunt|typeof\(ClientMatrix\)", source);
        });
    }
}
