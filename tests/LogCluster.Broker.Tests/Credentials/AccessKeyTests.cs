using LogCluster.Admin.Connections;
using LogCluster.Admin.Health;
using LogCluster.Broker.Tests.Backups;
using LogCluster.Broker.Tests.Support;
using LogCluster.Core;

namespace LogCluster.Broker.Tests.Credentials;

/// <summary>The storage of access keys. The interop tests sign requests with them.</summary>
public sealed class AccessKeyTests
{
    private const string Secret = "do-not-tell";

    [Fact]
    public void A_key_survives_a_password_change_and_a_restart_but_not_its_user()
    {
        using var cluster = TestCluster.Combined(3);
        cluster.Run(async () =>
        {
            foreach (var id in new[] { 1, 2, 3 })
            {
                using var admin = cluster.OpenAdmin(id);
                await admin.Users.SetPasswordAsync("shop", $"password {id}");
                await admin.AccessKeys.CreateAsync("shop", $"key-{id}", Secret);
                await admin.AccessKeys.CreateAsync("shop", $"key-{id}", Secret);
            }
        });
        cluster.Stop(1);
        cluster.Start(1);
        cluster.Run(async () =>
        {
            using var admin = cluster.OpenAdmin(1);
            await admin.AccessKeys.RevokeAsync("shop", "key-2");
            Assert.Equal("key-1 key-3", string.Join(' ', (await admin.AccessKeys.ListAsync()).Select(key => key.Id)));
            Assert.Contains(new Finding.AccessKeysDropped(2), (await MigrationCheck.RunAsync(admin)).SelectMany(check => check.Warnings));
            await admin.Users.DeleteAsync("shop");
            await admin.Users.SetPasswordAsync("shop", "another user");
            Assert.Empty(await admin.AccessKeys.ListAsync());
        });
        Assert.Empty(cluster.Failures);
    }

    [Theory]
    [InlineData("nobody", "new", Secret, ErrorCode.ResourceNotFound)]
    [InlineData("bank", "taken", Secret, ErrorCode.DuplicateResource)]
    [InlineData("shop", "taken", "another secret", ErrorCode.DuplicateResource)]
    [InlineData("shop", "two words", Secret, ErrorCode.UnacceptableCredential)]
    [InlineData("shop", "new", "short", ErrorCode.UnacceptableCredential)]
    public void An_invalid_key_is_rejected(string user, string id, string secret, ErrorCode error)
    {
        using var cluster = TestCluster.Combined(1);
        cluster.Run(async () =>
        {
            using var admin = cluster.OpenAdmin(1);
            await admin.Users.SetPasswordAsync("shop", "password");
            await admin.Users.SetPasswordAsync("bank", "password");
            await admin.AccessKeys.CreateAsync("shop", "taken", Secret);
            var creation = admin.AccessKeys.CreateAsync(user, id, secret);
            await Task.WhenAny(creation);
            Assert.Equal(error, Assert.IsType<AdminException>(creation.Exception?.InnerException).Error);
        });
    }

    [Fact]
    public void A_backup_restores_a_key_with_its_user()
    {
        const string BackupKey = "0123456789abcdef0123";
        using var source = BackedUpCluster.WithBackup(1, ("logcluster.backup.key", BackupKey));
        source.Run(1, async connection =>
        {
            await connection.CreateTopicAsync("orders");
            using var admin = source.OpenAdmin(1);
            await admin.Users.SetPasswordAsync("shop", "password");
            await admin.AccessKeys.CreateAsync("shop", "app", Secret);
            await source.BackUpAsync();
        });
        using var target = source.Successor(1);
        target.Run(async () => Assert.Empty((await target.RestoreAsync(BackedUpCluster.Everything(BackupKey))).Differences));
        Assert.Equal(Secret, Assert.Single(target.Image.Credentials.AccessKeysOf("shop")).Secret);
    }
}
