using LogCluster.Security.Sasl;
using Microsoft.Extensions.Time.Testing;

namespace LogCluster.Server.Tests.Authentication;

public sealed class AuthenticationThrottleTests
{
    [Theory]
    [InlineData("10.0.0.1", "admin")]
    [InlineData("10.0.0.1", "user*")]
    [InlineData("2001:db8::*", "admin")]
    public async Task A_flood_gets_two_guesses_a_second_and_slows_no_other_address(string host, string user)
    {
        var time = new FakeTimeProvider();
        var (throttle, guesses) = (new AuthenticationThrottle(time), new List<Task<bool>>());
        for (var i = 0; i < 6_000; i++)
        {
            guesses.Add(throttle.TryWaitAsync(Nth(host, i), Nth(user, i), isWrong: true));
            var elsewhere = throttle.TryWaitAsync("2001:db8:1::1", "admin", isWrong: false);
            Assert.True(elsewhere.IsCompleted && await elsewhere);
            time.Advance(TimeSpan.FromMilliseconds(10));
        }

        time.Advance(TimeSpan.FromSeconds(5));
        Assert.InRange((await Task.WhenAll(guesses)).Count(isAnswered => isAnswered), 120, 140);

        static string Nth(string pattern, int i) => pattern.Replace("*", $"{i}", StringComparison.Ordinal);
    }

    [Fact]
    public async Task Guesses_at_many_existing_users_delay_only_the_user_whose_own_burst_is_exhausted()
    {
        var throttle = new AuthenticationThrottle(new FakeTimeProvider());
        for (var i = 0; i < 250; i++)
        {
            _ = throttle.TryWaitAsync("10.0.0.1", $"user{i % 50}", isWrong: true);
            _ = throttle.TryWaitAsync("10.0.0.1", "admin", isWrong: true);
        }

        foreach (var user in new[] { "shop", "user0", "user49" })
        {
            var attempt = throttle.TryWaitAsync("10.0.0.1", user, isWrong: false);
            Assert.True(attempt.IsCompleted && await attempt);
        }

        Assert.False(await throttle.TryWaitAsync("10.0.0.1", "admin", isWrong: false));
    }

    [Fact]
    public async Task A_right_password_pays_off_no_debt()
    {
        var throttle = new AuthenticationThrottle(new FakeTimeProvider());
        for (var i = 0; i < 10; i++)
        {
            Assert.True(await throttle.TryWaitAsync("10.0.0.1", "admin", isWrong: true));
            Assert.True(await throttle.TryWaitAsync("10.0.0.1", "tenant", isWrong: false));
        }

        Assert.False(throttle.TryWaitAsync("10.0.0.1", "admin", isWrong: false).IsCompleted);
    }
}
