using System.Text.RegularExpressions;
using LogCluster.Rules.Patterns;

namespace LogCluster.Core.Tests;

/// <summary>The syntax of RE2, and the limits that keep a pattern cheap.</summary>
public sealed class PatternMatcherTests
{
    private static PatternMatcher Matcher(string pattern) => new(pattern, stepsMax: 1_000_000);

    [Theory]
    [InlineData("orders", "orders", "orders-1")]
    [InlineData("orders-.*", "orders-1", "old-orders-1")]
    [InlineData("a|bc|", "", "ac")]
    [InlineData("(?:ab)+?c?", "abab", "c")]
    [InlineData("(?P<one>a)(?<two>b){2,3}", "abbb", "abbbb")]
    [InlineData("a{2}b{1,}c{0}", "aabb", "aabc")]
    [InlineData("a{,2}{x}", "a{,2}{x}", "aa")]
    [InlineData("[]a-c-]+", "]b-", "d")]
    [InlineData(@"[^\d_]", "a", "_")]
    [InlineData("[[:upper:][:^ascii:]]+", "Aé", "a")]
    [InlineData(@"\d\s\w\D\S\W", "1 _a--", "1 éa--")]
    [InlineData(@"\pL\p{Lu}\P{N}\p{^Ll}", "éÉ-1", "éé-1")]
    [InlineData(@"\x41\x{e9}\101\t\.", "AéA\t.", "AéA\tx")]
    [InlineData(@"\Qa.b(\E.*", "a.b(1", "axb(1")]
    [InlineData("(?i)é(?-i:b)[^c]", "Ébd", "ÉbC")]
    [InlineData("((?i)a)a", "Aa", "AA")]
    [InlineData("(?s:.).", "\n😀", "a\n")]
    [InlineData(@"\A^a$\z", "a", "a\n")]
    [InlineData("(?m)a$\n^b|a^c", "a\nb", "ac")]
    [InlineData(@".\b.\B.", "-ab", "aab")]
    [InlineData("(a*|b)*c", "abac", "aba")]
    public void A_pattern_matches_whole_texts(string pattern, string matching, string other)
    {
        var matcher = Matcher(pattern);
        Assert.True(matcher.Matches(matching));
        Assert.False(matcher.Matches(other));
        Assert.True(matcher.Matches(matching), "The matcher kept state from the previous text.");
    }

    [Theory]
    [InlineData("(a")]
    [InlineData("a)|(b")]
    [InlineData("[a")]
    [InlineData("[b-a]")]
    [InlineData("[[:letter:]]")]
    [InlineData("*a")]
    [InlineData("a**")]
    [InlineData("a{2,1}")]
    [InlineData("a{1001}")]
    [InlineData("a{99999999999}")]
    [InlineData(@"a\")]
    [InlineData(@"\e")]
    [InlineData(@"(a)\1")]
    [InlineData(@"\x{110000}")]
    [InlineData("\\x4\0")]
    [InlineData(@"\p{Nothing}")]
    [InlineData("a(?=b)")]
    [InlineData("(?<!a)b")]
    [InlineData("(?i-)a")]
    public void A_pattern_with_invalid_syntax_is_rejected(string pattern) => Assert.Throws<FormatException>(() => Matcher(pattern));

    [Theory]
    [InlineData("(a{1000}){1000}")]
    [InlineData("((((){1000}){1000}){1000}){1000}")]
    [InlineData("(((a{0}){1000}){1000}){1000}")]
    public void A_pattern_with_too_many_states_is_rejected(string pattern) => Assert.Throws<FormatException>(() => Matcher(pattern));

    [Fact]
    public void The_deepest_pattern_fits_the_stack()
    {
        Assert.True(Matcher($"{new string('(', 1_000)}a{new string(')', 1_000)}").Matches("a"));
        Assert.True(Matcher(string.Join('|', Enumerable.Range(0, 400).Select(number => $"topic-name-{number}"))).Matches("topic-name-399"));
        Assert.True(Matcher(new string('|', 1_000)).Matches(""));
        Assert.Throws<FormatException>(() => Matcher(new string('(', 1_000)));
    }

    [Fact]
    public void A_pattern_of_many_different_characters_needs_little_memory()
    {
        var text = string.Concat(Enumerable.Range(0, 1_000).Select(index => (char)('一' + (3 * index))));
        var before = GC.GetAllocatedBytesForCurrentThread();
        Assert.True(Matcher(text).Matches(text));
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 1_000_000);
    }

    [Fact]
    public void A_pattern_that_makes_other_matchers_backtrack_needs_few_steps()
    {
        var matcher = Matcher(@"(\w+-?)+x");
        Assert.False(matcher.Matches(new string('a', 10_000)));
        Assert.False(matcher.IsOutOfSteps);
    }

    [Fact]
    public void The_step_limit_covers_all_texts_together()
    {
        var matcher = new PatternMatcher("a*", stepsMax: 1_000);
        Assert.True(matcher.Matches("aaaa"));
        Assert.False(matcher.IsOutOfSteps);
        Assert.Contains(false, Enumerable.Range(0, 1_000).Select(_ => matcher.Matches("aaaa")));
        Assert.True(matcher.IsOutOfSteps);
    }

    [Fact]
    public void An_anchor_costs_more_than_one_step()
    {
        var matcher = new PatternMatcher(@"(.\B{1000})*.", stepsMax: 150_000);
        Assert.False(matcher.Matches(new string('z', 100)));
        Assert.True(matcher.IsOutOfSteps);
    }

    [Fact]
    public void Random_patterns_match_the_same_texts_as_Regex()
    {
        var random = new Random(1);
        for (var round = 0; round < 2_000; round++)
        {
            var pattern = RandomPattern(random, depth: 4);
            var (ours, theirs) = (Matcher(pattern), new Regex($@"\A(?:{pattern})\z", RegexOptions.CultureInvariant));
            foreach (var text in Enumerable.Range(0, 20).Select(index => random.GetString("abA-", index % 5)))
                Assert.True(ours.Matches(text) == theirs.IsMatch(text), $"{pattern} on \"{text}\"");
        }
    }

    private static string RandomPattern(Random random, int depth)
    {
        return (depth == 0 ? 0 : random.Next(4)) switch
        {
            0 => OneOf("a", "b", ".", "[ab]", "[^a]", @"\w", @"\W"),
            1 => Part() + OneOf("", "", "^", "$") + Part(),
            2 => $"{Part()}|{Part()}",
            _ => $"{OneOf("(", "(?i:")}{Part()}){OneOf("", "*", "+", "?", "{2}", "{0,2}", "{2,}")}",
        };

        string Part() => RandomPattern(random, depth - 1);

        string OneOf(params string[] choices) => choices[random.Next(choices.Length)];
    }

    [Fact]
    public void A_list_of_400_names_picks_them_cheaply_among_20_000_similar_ones()
    {
        var names = Enumerable.Range(0, 20_000).Select(number => $"company.department.application.events-{number:D5}").ToList();
        var listed = names.Where((_, index) => index % 50 == 0).ToList();
        var matcher = Matcher(string.Join('|', listed.Select(name => $"(^{name}(-retry)?$)")));
        Assert.Equal(listed, names.FindAll(matcher.Matches));
    }

    [Fact]
    public void Length_and_depth_have_limits_but_the_number_of_alternatives_has_none()
    {
        Assert.True(Matcher(Times(32_767, "|")).Matches(""));
        Assert.True(Matcher(Times(1_000, "(b|a") + Times(1_000, ")*")).Matches("aab"));
        Assert.Throws<FormatException>(() => Matcher(Times(32_768, "a")));
        Assert.Throws<FormatException>(() => Matcher(Times(1_001, "(") + Times(1_001, ")")));
        Assert.Throws<FormatException>(() => Matcher("a" + Times(6_000, "*(?i)")));

        static string Times(int count, string text) => string.Concat(Enumerable.Repeat(text, count));
    }
}
