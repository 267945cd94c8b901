using LogCluster.Fuzz;

namespace LogCluster.Protocol.Tests;

/// <summary>The fuzzer's check of a frame must find a greedy decoder, and nothing else.</summary>
public sealed class FrameCheckTests
{
    /// <summary>ApiVersions in version 0, without a client id.</summary>
    private static readonly byte[] Frame = Convert.FromHexString("0012000000000001ffff");

    private byte[]? _allocated;

    [Fact]
    public void An_allocation_in_each_decoding_is_a_finding() =>
        Assert.EndsWith(
            "bytes allocated for 10",
            FrameCheck.Run(Frame, () => _allocated = new byte[16_384]).Fault,
            StringComparison.Ordinal
        );

    [Fact]
    public void An_allocation_that_happens_once_is_no_finding()
    {
        var outcome = FrameCheck.Run(Frame, () => _allocated ??= new byte[16_384]);

        Assert.Equal((true, null), (outcome.IsDecoded, outcome.Fault));
    }
}
