using System.Text;
using LogCluster.Networking;

namespace LogCluster.Broker.Tests.Gateways;

public sealed class ProxyHeaderTests
{
    private const string Signature = "0D0A0D0A000D0A515549540A";

    [Theory]
    [InlineData("PROXY TCP4 10.1.2.3 10.0.0.1 4000 9092\r\n", "10.1.2.3:4000")]
    [InlineData("PROXY TCP6 fd00::7 fd00::1 4000 9092\r\n", "[fd00::7]:4000")]
    [InlineData("PROXY UNKNOWN\r\n", null)]
    [InlineData(Signature + "21110010" + "0A0102030A0000010FA02384" + "04000100", "10.1.2.3:4000")]
    [InlineData(Signature + "21210024" + "FD000000000000000000000000000007FD0000000000000000000000000000010FA02384", "[fd00::7]:4000")]
    [InlineData(Signature + "20000000", null)]
    public void A_header_names_its_client_and_takes_no_later_byte(string header, string? client) => Assert.Equal(client, Read(header));

    [Theory]
    [InlineData("PROXY TCP4 somewhere 10.0.0.1 4000 9092\r\n")]
    [InlineData("PROXY without an end")]
    [InlineData("0000001000120000")]
    [InlineData(Signature + "2111FFFF")]
    [InlineData(Signature + "211100020A01")]
    [InlineData(Signature + "31110000")]
    public void Other_bytes_are_refused(string header) => Assert.Throws<InvalidFrameException>(() => Read(header));

    private static string? Read(string text)
    {
        var header = text[0] == 'P' ? Encoding.ASCII.GetBytes(text) : Convert.FromHexString(text);
        byte[] stream = [.. header, .. new byte[200]];
        var length = 0;
        while (ProxyHeader.MissingBytes(stream.AsSpan(0, length)) is > 0 and var missing)
            length += missing;
        Assert.Equal(header.Length, length);
        return ProxyHeader.ClientOf(header)?.ToString();
    }
}
