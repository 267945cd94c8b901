using LogCluster.Wording;

namespace LogCluster.Cli.Tests;

public sealed class UnitsTests
{
    [Theory]
    [InlineData("retention.ms", "604800000", "7 days")]
    [InlineData("retention.ms", "90061001", "1 day 1 h 1 min 1 s 1 ms")]
    [InlineData("log.retention.hours", "168", "7 days")]
    [InlineData("offsets.retention.minutes", "90", "1 h 30 min")]
    [InlineData("retention.ms", "-1", "-1")]
    [InlineData("flush.ms", "9223372036854775807", "9223372036854775807")]
    [InlineData("retention.bytes", "60000", "60000")]
    public void A_setting_can_be_typed_as_it_is_shown(string key, string value, string shown)
    {
        Assert.Equal(shown, Units.ShowSetting(key, value));
        Assert.Equal(value, Units.ParseSetting(key, shown));
    }

    [Theory]
    [InlineData("retention.ms", "7d", "604800000")]
    [InlineData("retention.ms", "1.1h", "3960000")]
    [InlineData("retention.ms", "P1DT2M", "86520000")]
    [InlineData("retention.ms", "7 months", "7 months")]
    [InlineData("retention.ms", "", "")]
    [InlineData("log.retention.hours", "30m", "30m")]
    [InlineData("retention.bytes", "7m", "7m")]
    [InlineData("retention.ms", "1w", "604800000")]
    [InlineData("log.retention.hours", "2 weeks 1d", "360")]
    [InlineData("retention.bytes", "1GB", "1000000000")]
    [InlineData("retention.bytes", "4.1 gb", "4100000000")]
    [InlineData("segment.bytes", "1MiB", "1048576")]
    [InlineData("remote.log.manager.copy.max.bytes.per.second", "50MB", "50000000")]
    [InlineData("retention.bytes", "1.5", "1.5")]
    [InlineData("retention.bytes", "1iB", "1iB")]
    [InlineData("retention.bytes", "99999PB", "99999PB")]
    [InlineData("retention.ms", "1GB", "1GB")]
    public void Only_a_duration_or_a_size_that_fits_its_key_becomes_a_number(string key, string typed, string sent) =>
        Assert.Equal(sent, Units.ParseSetting(key, typed));
}
