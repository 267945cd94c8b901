using System.Collections.Immutable;
using System.Security.Cryptography;
using System.Text;
using LogCluster.Core.Security;
using LogCluster.Protocol;
using LogCluster.Protocol.MetadataRecords;

namespace LogCluster.Metadata.Images;

/// <summary>The SCRAM credentials (KIP-554) and delegation tokens (KIP-48) with which clients authenticate. Immutable.</summary>
public sealed record CredentialsImage
{
    public static CredentialsImage Empty { get; } = new();

    /// <summary>The SCRAM credentials, by user and by <see cref="ScramMechanism.Code"/>. Each user has at least one.</summary>
    public ImmutableSortedDictionary<string, ImmutableSortedDictionary<sbyte, ScramCredential>> Users { get; private init; } =
        ImmutableSortedDictionary.Create<string, ImmutableSortedDictionary<sbyte, ScramCredential>>(StringComparer.Ordinal);

    /// <summary>The delegation tokens, by id. A token may have expired before the controller removes it.</summary>
    public ImmutableSortedDictionary<string, DelegationTokenRecord> Tokens { get; private init; } =
        ImmutableSortedDictionary.Create<string, DelegationTokenRecord>(StringComparer.Ordinal);

    public ScramCredential? Find(string user, ScramMechanism mechanism) => Users.GetValueOrDefault(user)?.GetValueOrDefault(mechanism.Code);

    /// <summary>Returns whether an upsertion shows that it sets the password that the user already has.</summary>
    public bool HasPasswordOf(AlterUserScramCredentialsRequest.ScramCredentialUpsertion wanted) =>
        !wanted.PasswordWithCurrentSalt.IsEmpty
        && ScramMechanism.Find(wanted.Mechanism) is { } mechanism
        && Find(wanted.Name, mechanism)?.Matches(mechanism, wanted.PasswordWithCurrentSalt.Span) == true;

    /// <summary>All access keys, ordered by user.</summary>
    public IEnumerable<(string User, AccessKey Key)> AccessKeys => Users.Keys.SelectMany(AccessKeysOf, (user, key) => (user, key));

    public IReadOnlyList<AccessKey> AccessKeysOf(string user) => Of(user).Values.FirstOrDefault()?.AccessKeys ?? [];

    /// <summary>Searches all users for an access key; null for an unknown id.</summary>
    public (string User, AccessKey Key)? FindAccessKey(string id) =>
        AccessKeys.FirstOrDefault(owned => owned.Key.Id == id) is { Key: not null } found ? found : null;

    /// <summary>Returns the RabbitMQ password hash of a user; null unless all of its credentials have one.</summary>
    public byte[]? RabbitHashOf(string user) =>
        Of(user).Values.ToList() is [var first, ..] all && all.TrueForAll(one => one.RabbitHash is [_, ..]) ? first.RabbitHash : null;

    /// <summary>Computes a delegation token's HMAC, whose Base64 form is the token's password. It is never stored in a record.</summary>
    /// <param name="secretKey"><c>delegation.token.secret.key</c></param>
    public static byte[] HmacOf(string tokenId, string secretKey) =>
        HMACSHA512.HashData(Encoding.UTF8.GetBytes(secretKey), Encoding.UTF8.GetBytes(tokenId));

    /// <summary>Returns the image with a SCRAM credential or delegation token record applied. Other records leave it unchanged.</summary>
    public CredentialsImage With(IMetadataRecord record) =>
        record switch
        {
            UserScramCredentialRecord set => WithUser(
                set.Name,
                Of(set.Name)
                    .SetItem(
                        set.Mechanism,
                        new(set.Salt.ToArray(), set.StoredKey.ToArray(), set.ServerKey.ToArray(), set.Iterations)
                        {
                            RabbitHash = set.RabbitHash.ToArray(),
                            AccessKeys = [.. set.AccessKeys.Select(key => new AccessKey(key.Id, key.Secret, key.CreatedMs))],
                        }
                    )
            ),
            RemoveUserScramCredentialRecord removed => WithUser(removed.Name, Of(removed.Name).Remove(removed.Mechanism)),
            DelegationTokenRecord token => this with { Tokens = Tokens.SetItem(token.TokenId, token) },
            RemoveDelegationTokenRecord removed => this with { Tokens = Tokens.Remove(removed.TokenId) },
            _ => this,
        };

    /// <summary>Returns the records that recreate these credentials and tokens in a snapshot.</summary>
    public IEnumerable<IMetadataRecord> Records() =>
        [.. from user in Users from credential in user.Value select RecordOf(user.Key, credential.Key, credential.Value), .. Tokens.Values];

    public static UserScramCredentialRecord RecordOf(string user, sbyte mechanism, ScramCredential credential) =>
        new()
        {
            Name = user,
            Mechanism = mechanism,
            Salt = credential.Salt,
            StoredKey = credential.StoredKey,
            ServerKey = credential.ServerKey,
            Iterations = credential.Iterations,
            RabbitHash = credential.RabbitHash,
            AccessKeys =
            [
                .. credential.AccessKeys.Select(key => new UserScramCredentialRecord.StoredAccessKey
                {
                    Id = key.Id,
                    Secret = key.Secret,
                    CreatedMs = key.CreatedMs,
                }),
            ],
        };

    private ImmutableSortedDictionary<sbyte, ScramCredential> Of(string user) =>
        Users.GetValueOrDefault(user, ImmutableSortedDictionary<sbyte, ScramCredential>.Empty);

    private CredentialsImage WithUser(string user, ImmutableSortedDictionary<sbyte, ScramCredential> credentials) =>
        this with
        {
            Users = credentials.IsEmpty ? Users.Remove(user) : Users.SetItem(user, credentials),
        };
}
