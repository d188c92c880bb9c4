package caprovider

import (
	"context"
	"net/http"
	"time"
)

// Maintain implements ca.Maintainer: it renews Token at half of its lifetime.
func (v *vault) Maintain(ctx context.Context) (time.Duration, error) {
	if v.token == "" {
		return 0, nil
	}
	c, token, err := v.lookUpToken(ctx)
	if err != nil || !token.Data.Renewable {
		return 0, err
	}
	if token, err = c.write(ctx, "auth/token/renew-self", nil); err != nil {
		return 0, err
	}
	return max(time.Second, time.Duration(token.Auth.Seconds)*time.Second/2), nil
}

func (v *vault) lookUpToken(ctx context.Context) (c vaultClient, token vaultResponse, err error) {
	if c, err = v.newClient(); err == nil {
		const path = "auth/token/lookup-self"
		token, err = c.send(ctx, http.MethodGet, path, nil)
		err = explainDenial(err, path, "read")
	}
	return c, token, err
}

// checkToken tries the renewal of Token, and warns unless it can go on for ever.
func (v *vault) checkToken(ctx context.Context) error {
	if _, err := v.Maintain(ctx); err != nil || v.token == "" {
		return err
	}
	_, token, err := v.lookUpToken(ctx)
	if d := token.Data; d.TTL > 0 && (!d.Renewable || d.Period == 0 || d.MaxTTL > 0) {
		v.warn("Token will expire, at the latest after its maximum TTL: use a periodic token (vault token create -period), or AuthMethod")
	}
	return err
}
