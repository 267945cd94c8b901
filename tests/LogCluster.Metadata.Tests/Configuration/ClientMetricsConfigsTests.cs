using LogCluster.Core;
using LogCluster.Metadata.Configuration;

namespace LogCluster.Metadata.Tests.Configuration;

/// <summary>The patterns that select the clients of a metrics subscription (KIP-714).</summary>
public sealed class ClientMetricsConfigsTests
{
    private static ErrorCode ErrorOf(string pattern) =>
        ClientMetricsConfigs.Validate("m", [new("match", $"client_id={pattern}")])?.Code ?? ErrorCode.None;

    [Theory]
    [InlineData("(?i)[i-k]+", ErrorCode.None)]
    [InlineData("(?!test)(?i:app)-.*", ErrorCode.None)]
    [InlineData("(?i)(", ErrorCode.InvalidConfig)]
    public void The_syntax_of_a_pattern_is_checked(string pattern, ErrorCode expected) => Assert.Equal(expected, ErrorOf(pattern));

    [Theory]
    [InlineData(1_000, ErrorCode.None)]
    [InlineData(1_001, ErrorCode.InvalidConfig)]
    public void A_pattern_has_at_most_1000_characters(int length, ErrorCode expected) =>
        Assert.Equal(expected, ErrorOf(new string('a', length)));

    /// <summary>The allocated bytes stand for the time, which depends on the machine.</summary>
    [Theory]
    [InlineData("(?i)")]
    [InlineData("(?m-s+I)")]
    public void A_long_pattern_that_ignores_case_is_cheap_to_check(string flags)
    {
        var pattern = flags + string.Concat(Enumerable.Repeat("[!-\uffff]", 190));
        var before = GC.GetAllocatedBytesForCurrentThread();
        Assert.Equal(ErrorCode.None, ErrorOf(pattern));
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 1_000_000);
    }
}
