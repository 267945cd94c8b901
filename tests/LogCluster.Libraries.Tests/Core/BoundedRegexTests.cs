using System.Text.RegularExpressions;
using LogCluster.Rules.Patterns;

namespace LogCluster.Core.Tests;

public sealed class BoundedRegexTests
{
    private static RegexResult Match(string pattern, string text, long maxSteps = 100_000)
    {
        Assert.True(BoundedRegex.TryParse(pattern, out var regex, out var error), $"{pattern}: {error}");
        return regex.Match(text, maxSteps);
    }

    [Theory]
    [InlineData("celery.*", "reply.celery.pidbox", "cel")]
    [InlineData(@"^(?!amq\.).*", "orders", "amq.gen-1")]
    [InlineData(@"(?<!\.dlq)$", "orders", "orders.dlq")]
    [InlineData(@"^(?i)(?<team>\w+)\.\k<team>-\1$", "a.A-a", "a.a-b")]
    [InlineData("^a++.", "aab", "aaa")]
    [InlineData(@"^(a*)*\1b", "aab", "aac")]
    [InlineData("^.$", "\U0001F600", "ab")]
    public void A_Perl_pattern_is_searched_anywhere_in_the_text(string pattern, string matching, string other) =>
        Assert.Equal((RegexResult.Match, RegexResult.NoMatch), (Match(pattern, matching), Match(pattern, other)));

    [Theory]
    [InlineData("*")]
    [InlineData("(?=a")]
    [InlineData(@"(a)\2")]
    [InlineData("((?=a{1000})){1000}")]
    public void An_invalid_or_huge_pattern_is_rejected(string pattern) => Assert.False(BoundedRegex.TryParse(pattern, out _, out _));

    [Fact]
    public void Nested_quantifiers_take_linear_time() =>
        Assert.Equal(RegexResult.NoMatch, Match("^(a+)+$", new string('a', 254) + "!", maxSteps: 20_000));

    [Fact]
    public void Exceeding_the_limit_inside_a_negative_lookahead_is_no_match() =>
        Assert.Equal(RegexResult.LimitExceeded, Match("^(?!.*secret)", new string('a', 200) + "secret", maxSteps: 100));

    [Fact]
    public void Random_patterns_match_as_they_do_in_dotnet()
    {
        var random = new Random(1);
        for (var round = 0; round < 3_000; round++)
        {
            var pattern = Pattern(depth: 2);
            var reference = new Regex(pattern, RegexOptions.None, Regex.InfiniteMatchTimeout);
            foreach (var text in Enumerable.Range(0, 8).Select(length => random.GetString("abc", length)))
                Assert.True(reference.IsMatch(text) == (Match(pattern, text) == RegexResult.Match), $"{pattern} on '{text}'");
        }

        string Pattern(int depth) => string.Concat(Enumerable.Range(0, random.Next(1, 4)).Select(_ => Operand(depth)));

        string Operand(int depth) =>
            random.Next(depth == 0 ? 4 : 7) switch
            {
                0 => Pick("^", "$", "|a"),
                < 4 => Pick("a", "b", ".", "[^a]") + Pick("", "", "*", "+?", "?", "{1,2}"),
                4 => $"([ab]{Pattern(depth - 1)}){Pick("", "*", "+")}",
                _ => $"({Pick("?=", "?!", "?<=", "?<!", "?>")}{Pattern(depth - 1)})",
            };

        string Pick(params string[] options) => options[random.Next(options.Length)];
    }
}
