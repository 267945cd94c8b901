using System.Text;
using LogCluster.Admin.Logs;
using LogCluster.Core.Security;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Cli.Offline;

/// <summary>Redacts secrets in metadata records, because dumps are often pasted into support tickets.</summary>
internal static class SecretRecords
{
    /// <summary>
    /// The words that mark a setting as secret. Matching words instead of names also covers listener, plugin and future settings.
    /// </summary>
    private static readonly string[] Words = ["pass", "secret", "jaas", "key", "certificate", "credential", "token", "scram", "user"];

    /// <summary>
    /// Redacts the secrets in <paramref name="decoded"/>, and returns the record without its raw bytes if they contain a secret.
    /// </summary>
    public static ConsumedRecord Hide(ConsumedRecord record, DecodedRecord? decoded)
    {
        switch (decoded?.Value)
        {
            case UserScramCredentialRecord credential:
                credential.Salt = credential.StoredKey = credential.ServerKey = credential.RabbitHash = default;
                credential.AccessKeys.ForEach(key => key.Secret = Secrets.Hidden);
                break;
            case ConfigRecord { Value: not null } config
                when Array.Exists(Words, word => config.Name.Contains(word, StringComparison.OrdinalIgnoreCase)):
                config.Value = Secrets.Hidden;
                break;
            case ConfigRecord config when Secrets.HideInUrl(config.Value) is var shown && shown != config.Value:
                config.Value = shown;
                break;
            default:
                return record;
        }

        return record with
        {
            Value = Encoding.UTF8.GetBytes(Secrets.Hidden),
        };
    }
}
