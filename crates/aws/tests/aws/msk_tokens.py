"""Prints msk_tokens.txt: the tokens of AWS's signer for fixed, fictitious keys at a fixed time.

pip install aws-msk-iam-sasl-signer-python==1.0.2 freezegun
"""

import os

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider
from freezegun import freeze_time

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
os.environ["AWS_ACCESS_KEY_ID"] = "AKIDEXAMPLE"
os.environ["AWS_SECRET_ACCESS_KEY"] = "example/secret+key"

for region, session_token in [("us-east-1", ""), ("eu-west-1", "a/b+c_d-e.f~g=="), ("cn-north-1", "")]:
    os.environ["AWS_SESSION_TOKEN"] = session_token
    with freeze_time("2026-03-04T05:06:07Z"):
        token, _ = MSKAuthTokenProvider.generate_auth_token(region)
    print(f"{region},{session_token},{token}")
